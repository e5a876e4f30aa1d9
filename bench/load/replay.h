// A run of the load generator that sends given messages in their order, each group of them from the
// next of many source ports, as stub resolvers and forwarders do.
#pragma once

#include <istream>
#include <vector>

#include "absl/status/statusor.h"
#include "bench/load/options.h"
#include "bench/load/question.h"
#include "bench/load/run.h"

namespace pharos::load {

// glibc sends A and AAAA from one port.
inline constexpr size_t kGroupQueriesMax = 2;
using Group = std::vector<Question>;

// A line for each group, with a word for each query: `HEX` or `HEX:RCODE:ANCOUNT`, the message and
// what its reply must have. At least one group; errors name the line.
absl::StatusOr<std::vector<Group>> ReadGroups(std::istream& input);

// Repeats the groups from `options.sockets` ports, with `options.window` queries in flight over all
// of them and at most `options.rate` a second, until `options.duration` or `options.count` is
// reached. Errors are those of Run.
absl::StatusOr<Outcome> Replay(const Options& options, const std::vector<Group>& groups);

}  // namespace pharos::load
