// What rows of several lists have in common.
#pragma once

#include <optional>
#include <string_view>

#include "absl/time/time.h"
#include "base/json/json_writer.h"
#include "http/json/shapes.h"
#include "http/ui/in_dns.h"
#include "http/ui/row_state.h"
#include "http/ui/rows.h"

namespace pharos::http {

// By its checks and its node's.
RowState StateOf(const registry::Snapshot& snapshot, const registry::Instance& instance);

// RFC 3339 in UTC, to the millisecond; null where it is not known.
void TimeField(std::string_view name, std::optional<absl::Time> time, JsonWriter& json);
// The member `Failing`: the check that says most of why, with the cause of its output (at most 200
// octets); null where none fails.
void FailingField(const registry::HealthCheck* check, std::string_view node, JsonWriter& json);
// WorstOf its checks and its node's.
const registry::HealthCheck* WorstOf(const registry::Snapshot& snapshot,
                                     const registry::Instance& instance);

// The member `InDns`. If DNS cannot query the service, that is 0, and `ApiOnly` has the count.
void ServedFields(size_t count, bool is_api_only, JsonWriter& json, const std::string& prefix = "");

// The begin of a page: how many rows fit, how many come before it, and the number of each state.
struct StateCount {
  std::string_view name;
  size_t count;
};
void WritePageHead(size_t total, size_t before, const std::vector<StateCount>& states,
                   const Cursors& cursors, JsonWriter& json);

}  // namespace pharos::http
