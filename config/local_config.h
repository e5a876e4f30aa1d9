// How the container image's CONSUL_LOCAL_CONFIG combines with the other sources. The rule is in
// docs/guides/containers.md. All trees have been checked against the schema. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "config/problems.h"
#include "config/syntax/value.h"

namespace pharos::agent {

// The name of the variable, and of its source in messages.
inline constexpr char kLocalConfigVariable[] = "CONSUL_LOCAL_CONFIG";

// Consul's image overwrote the file `source` with the variable at each start. So this removes that
// file's services, checks and watches from `files`, and its addresses of a kind that `local` lists.
// Its other settings stay, because an operator may have written them. Warns if anything is lost.
void DropOutdatedEntries(uint32_t source, const Value& local, Value& files, Problems& problems);

// Merges `local` over `files`. Adds a problem for each security setting that either would lose, and
// a warning for each value of a file that is replaced, and each list that is extended. Neither
// shows a value. A value that both have keeps the file's position. Source 0, the defaults of -dev,
// is not a file.
Value MergeLocalConfig(Value files, Value local, const SourceNames& names, Problems& problems,
                       std::vector<std::string>& warnings);

// Leaves one of each list entry that both `source` and another source have.
void DropRepeatedEntries(uint32_t source, Value& settings);

}  // namespace pharos::agent
