// The largest number that a key takes where nothing else bounds it.
#pragma once

#include <limits>

namespace pharos::agent {

inline constexpr int kIntMax = std::numeric_limits<int>::max();

}  // namespace pharos::agent
