// The files that this process may have open, and how many of them connections of clients may take.
#pragma once

#include <cstdint>

namespace pharos {

// Raises the limit as far as an administrator allows and returns it. Once, before it is first
// asked.
int64_t RaiseDescriptorLimit();
int64_t DescriptorLimit();

// Below it, an operator is told.
inline constexpr int64_t kDescriptorsWanted = 2048;

// What the connections to one kind of port (DNS, HTTP, gRPC) may have of `limit` descriptors. The
// rest is for what the agent cannot do without: its log, recursors, health checks, other agents.
int DescriptorsForClients(int64_t limit);

}  // namespace pharos
