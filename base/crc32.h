// The CRC-32 of IEEE 802.3, as zlib computes it.
#pragma once

#include <zlib.h>

#include <cstdint>
#include <string_view>

namespace pharos {

// `before` is the checksum of the bytes that precede these.
inline uint32_t Crc32(std::string_view bytes, uint32_t before = 0) {
  if (bytes.empty()) return before;  // zlib takes a null pointer for a request to start again.
  return crc32_z(before, reinterpret_cast<const Bytef*>(bytes.data()), bytes.size());
}

}  // namespace pharos
