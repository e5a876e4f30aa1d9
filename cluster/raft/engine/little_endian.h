// Numbers as libraft encodes them.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace pharos::cluster {

inline void AppendLittleEndian(std::string& bytes, size_t size, uint64_t number) {
  for (size_t i = 0; i < size; ++i) bytes.push_back(static_cast<char>(number >> (8 * i)));
}

// Removes a number of `size` bytes from the front. False if `bytes` is too short.
inline bool TakeLittleEndian(std::string_view& bytes, size_t size, uint64_t& number) {
  if (bytes.size() < size) return false;
  number = 0;
  for (size_t i = size; i-- > 0;) number = number << 8 | static_cast<uint8_t>(bytes[i]);
  bytes.remove_prefix(size);
  return true;
}

}  // namespace pharos::cluster
