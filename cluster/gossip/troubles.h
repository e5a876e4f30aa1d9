// How the names of a pool's troubles (base/trouble.h) begin. Those of the WAN pool say so.
#pragma once

namespace pharos::gossip {

inline constexpr char kDuplicateName[] = "Two nodes have the same name";
inline constexpr char kDuplicateId[] = "Two nodes have the same ID";
inline constexpr char kKeysDiffer[] = "Gossip keys differ";

}  // namespace pharos::gossip
