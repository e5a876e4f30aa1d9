// Letter case in DNS names: only A to Z count (RFC 4343). A label's length byte is at most 63,
// below 'A', so these functions work on whole names in wire format.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>

#include "base/octets.h"

namespace pharos::dns {

inline uint8_t LowerOctet(uint8_t octet) {
  return octet >= 'A' && octet <= 'Z' ? static_cast<uint8_t>(octet + 32) : octet;
}

namespace letter_case_internal {

// Vector types of GCC and Clang, which become SIMD instructions where the target has them.
using Block8 = uint8_t __attribute__((vector_size(8)));
using Block16 = uint8_t __attribute__((vector_size(16)));

template <typename Block>
void LowerBlock(const uint8_t* from, uint8_t* to) {
  Block block;
  std::memcpy(&block, from, sizeof block);
  block |= reinterpret_cast<Block>(block - 'A' < 26) & 32;
  std::memcpy(to, &block, sizeof block);
}

// `from` has at least one block. The last block may overlap the one before it.
template <typename Block>
void LowerBlocks(Octets from, uint8_t* to) {
  const size_t last = from.size() - sizeof(Block);
  for (size_t i = 0; i < last; i += sizeof(Block)) LowerBlock<Block>(&from[i], to + i);
  LowerBlock<Block>(&from[last], to + last);
}

}  // namespace letter_case_internal

// Copies `from` to `to` in lower case.
inline void CopyInLowerCase(Octets from, uint8_t* to) {
  using letter_case_internal::Block16, letter_case_internal::Block8;
  if (from.size() >= sizeof(Block16)) return letter_case_internal::LowerBlocks<Block16>(from, to);
  if (from.size() >= sizeof(Block8)) return letter_case_internal::LowerBlocks<Block8>(from, to);
  for (const uint8_t octet : from) *to++ = LowerOctet(octet);
}

}  // namespace pharos::dns
