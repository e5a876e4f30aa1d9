// The members of a Raft cluster, and their encoding in the log, which is libraft's.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pharos::cluster {

// The values are libraft's.
enum class RaftRole : uint8_t { kStandby, kVoter, kSpare };

struct RaftServer {
  uint64_t id = 0;
  std::string address;  // Means nothing to Raft; never changes.
  RaftRole role = RaftRole::kSpare;
  friend bool operator==(const RaftServer&, const RaftServer&) = default;
};

std::string EncodeConfiguration(const std::vector<RaftServer>& servers);

// nullopt unless it is complete, has a voter, and has no ID or address twice. libraft's own decoder
// reads past the end of a truncated one.
std::optional<std::vector<RaftServer>> DecodeConfiguration(std::string_view bytes);

}  // namespace pharos::cluster
