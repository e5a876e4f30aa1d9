// Writes in network byte order for callers that have checked the space once for a whole record.
// Each function returns the end of what it wrote.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>

#include "base/octets.h"

namespace pharos::dns {

inline uint8_t* Put16(uint8_t* at, uint16_t value) {
  if constexpr (std::endian::native == std::endian::little) value = __builtin_bswap16(value);
  std::memcpy(at, &value, sizeof value);
  return at + sizeof value;
}

inline uint8_t* Put32(uint8_t* at, uint32_t value) {
  if constexpr (std::endian::native == std::endian::little) value = __builtin_bswap32(value);
  std::memcpy(at, &value, sizeof value);
  return at + sizeof value;
}

inline uint8_t* PutBytes(uint8_t* at, Octets bytes) {
  if (!bytes.empty()) std::memcpy(at, bytes.data(), bytes.size());
  return at + bytes.size();
}

}  // namespace pharos::dns
