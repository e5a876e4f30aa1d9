// Octets at the end of a message that is being written.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/octets.h"

namespace pharos::dns {

// The two low octets of `value`, in network order.
void PutU16(auto& out, size_t value) {
  out.push_back(static_cast<uint8_t>(value >> 8));
  out.push_back(static_cast<uint8_t>(value));
}

inline void Put(std::vector<uint8_t>& out, Octets octets) {
  out.insert(out.end(), octets.begin(), octets.end());
}

}  // namespace pharos::dns
