// Adjacent positions in a list.
#pragma once

#include <cstddef>

namespace pharos {

// From `begin` up to, but not including, `end`.
struct Positions {
  size_t begin = 0, end = 0;
  size_t size() const { return end - begin; }
  friend bool operator==(const Positions&, const Positions&) = default;
};

}  // namespace pharos
