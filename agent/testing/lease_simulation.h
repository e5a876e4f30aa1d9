// A seeded history of programs, containers and agents on three hosts. The programs behave as the
// client libraries do. After each step, the agents' instances are compared with the invariants of
// docs/decisions/0060-the-address-of-a-program.md.
#pragma once

#include <cstdint>
#include <string>

namespace pharos::agent {

// Returns the first violation, with the steps that led to it. Empty if there is none.
std::string SimulateLeases(uint64_t seed);

}  // namespace pharos::agent
