// The JSON of prepared queries, both ways.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "base/json/json_writer.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/prepared_query.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// The query that a body defines, without an id of its own unless the body has one. Errors are
// responses' (http/server/errors.h), in Consul's words and with its status.
absl::StatusOr<catalog::v1::PreparedQuery> ParseQueryBody(const std::string& body);

// As /v1/query gives it.
void WriteQuery(const catalog::v1::PreparedQuery& query, uint64_t create_index,
                uint64_t modify_index, JsonWriter& json);

}  // namespace pharos::http
