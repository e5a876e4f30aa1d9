// The troubles (base/trouble.h) that keep a server from storing changes.
#pragma once

#include <string_view>

namespace pharos::cluster {

inline constexpr char kDiskTakesNothing[] = "Cannot write the Raft log to disk";
// The start of the names of the other causes.
inline constexpr char kOutsideRaft[] = "This server takes no part in Raft";
// Of any agent whose disk could not be read at its start.
inline constexpr char kNodeIdUnknown[] = "This agent does not know its node ID";

inline bool StopsStoring(std::string_view trouble) {
  return trouble == kDiskTakesNothing || trouble.starts_with(kOutsideRaft);
}

}  // namespace pharos::cluster
