#include "cluster/raft/engine/raft_configuration.h"

#include <set>

#include "cluster/raft/engine/little_endian.h"

namespace pharos::cluster {

// A format byte, the number of servers, and for each its ID, its address with a NUL, and its role.
// Padded to a multiple of 8 bytes.
std::string EncodeConfiguration(const std::vector<RaftServer>& servers) {
  std::string bytes(1, 1);
  AppendLittleEndian(bytes, 8, servers.size());
  for (const RaftServer& server : servers) {
    AppendLittleEndian(bytes, 8, server.id);
    bytes.append(server.address).append({'\0', static_cast<char>(server.role)});
  }
  bytes.resize((bytes.size() + 7) / 8 * 8);
  return bytes;
}

std::optional<std::vector<RaftServer>> DecodeConfiguration(std::string_view bytes) {
  uint64_t format = 0, count = 0;
  if (!TakeLittleEndian(bytes, 1, format) || format != 1 || !TakeLittleEndian(bytes, 8, count)) {
    return std::nullopt;
  }
  std::vector<RaftServer> servers;
  std::set<uint64_t> ids;
  std::set<std::string_view> addresses;
  bool has_voter = false;
  for (uint64_t i = 0; i < count; ++i) {
    uint64_t id = 0, role = 0;
    if (!TakeLittleEndian(bytes, 8, id) || id == 0 || !ids.insert(id).second) return std::nullopt;
    const std::string_view address = bytes.substr(0, bytes.find('\0'));
    if (address.size() == bytes.size() || !addresses.insert(address).second) return std::nullopt;
    bytes.remove_prefix(address.size() + 1);
    if (!TakeLittleEndian(bytes, 1, role) || role > static_cast<uint64_t>(RaftRole::kSpare)) {
      return std::nullopt;
    }
    servers.push_back({id, std::string(address), static_cast<RaftRole>(role)});
    has_voter = has_voter || servers.back().role == RaftRole::kVoter;
  }
  if (!has_voter) return std::nullopt;
  return servers;
}

}  // namespace pharos::cluster
