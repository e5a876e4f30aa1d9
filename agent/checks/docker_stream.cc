#include "agent/checks/docker_stream.h"

#include <cstdint>
#include <limits>

#include "base/octets.h"

namespace pharos::agent {

std::string DockerStream::Read(std::string_view bytes) {
  constexpr size_t kHeaderBytes = 8, kLengthOffset = 4;
  std::string output;
  while (!bytes.empty()) {
    if (frame_bytes_left_ > 0) {
      const std::string_view piece = bytes.substr(0, frame_bytes_left_);
      output += piece;
      frame_bytes_left_ -= piece.size();
      bytes.remove_prefix(piece.size());
      continue;
    }
    const auto next = static_cast<uint8_t>(bytes.front());
    if (header_.size() < kLengthOffset && next > (header_.empty() ? 2 : 0)) {
      output += header_;
      frame_bytes_left_ = std::numeric_limits<size_t>::max();
      continue;
    }
    header_ += bytes.front();
    bytes.remove_prefix(1);
    if (header_.size() < kHeaderBytes) continue;
    frame_bytes_left_ = LoadU32(&AsOctets(header_)[kLengthOffset]);
    header_.clear();
  }
  return output;
}

}  // namespace pharos::agent
