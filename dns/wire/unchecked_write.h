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

// Copies kBlock to 2 * kBlock bytes as two blocks that may overlap.
template <size_t kBlock>
void CopyTwoBlocks(uint8_t* to, const uint8_t* from, size_t size) {
  std::memcpy(to, from, kBlock);
  std::memcpy(to + size - kBlock, from + size - kBlock, kBlock);
}

// Most names and labels are so short that calling memcpy would cost more than the copy.
[[gnu::always_inline]] inline uint8_t* PutBytes(uint8_t* at, Octets bytes) {
  const size_t size = bytes.size();
  if (size > 32) {
    std::memcpy(at, bytes.data(), size);
  } else if (size >= 16) {
    CopyTwoBlocks<16>(at, bytes.data(), size);
  } else if (size >= 8) {
    CopyTwoBlocks<8>(at, bytes.data(), size);
  } else if (size >= 4) {
    CopyTwoBlocks<4>(at, bytes.data(), size);
  } else if (size > 0) {
    at[0] = bytes[0];
    at[size / 2] = bytes[size / 2];
    at[size - 1] = bytes[size - 1];
  }
  return at + size;
}

}  // namespace pharos::dns
