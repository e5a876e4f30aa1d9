#include "cluster/unused_cluster.h"

#include <filesystem>
#include <future>
#include <optional>

#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/log/log.h"
#include "base/sockets/ip_address.h"
#include "cluster/raft/storage/data_directory.h"

namespace pharos::cluster {
namespace {

bool IsOnLoopback(const std::string& address) {
  const absl::StatusOr<SocketAddress> parsed = ParseSocketAddress(address, 0);
  return parsed.ok() && parsed->ip.IsLoopback();
}

// The server as it last ran, if that was alone and on loopback.
std::optional<peer::v1::Server> FindLoopbackServer(const ServerCatalogOptions& options) {
  const auto directory = DataDirectory::Open(options.data_dir, options.node_id);
  if (!directory.ok()) return std::nullopt;
  const std::vector<peer::v1::Server> peers = (*directory)->LoadPeers();
  if (peers.size() != 1 || peers[0].raft_id() != (*directory)->raft_id() ||
      !IsOnLoopback(peers[0].address())) {
    return std::nullopt;
  }
  return peers[0];
}

bool HasOnlyNode(const registry::Snapshot& snapshot, const std::string& node_id) {
  bool only = snapshot.query_count() == 0 && snapshot.acl().index() == 0;
  snapshot.ForEachNode(
      [&](const registry::NodeEntry& entry) { only &= entry.node->id == node_id; });
  return only;
}

// Replays the log without listening. False whenever that fails: the real start reports why.
bool IsUnused(const ServerCatalogOptions& options, const peer::v1::Server& self,
              const Clock& clock) {
  ServerCatalogOptions alone;
  alone.data_dir = options.data_dir;
  alone.node_id = options.node_id;
  alone.node_name = self.name();
  alone.datacenter = self.datacenter();
  alone.address = self.address();
  alone.version = options.version;
  alone.bootstrap = false;
  std::promise<absl::Status> readable;
  std::future<absl::Status> outcome = readable.get_future();
  const auto catalog = ServerCatalog::Start(std::move(alone), clock);
  if (!catalog.ok() || !(*catalog)->status().is_leader) return false;
  (*catalog)->WhenReadable(ReadMode::kConsistent,
                           [&](const absl::Status& read) { readable.set_value(read); });
  if (!outcome.get().ok()) return false;
  const ConsensusStatus status = (*catalog)->status();
  if (status.autopilot_modify_index != status.autopilot_create_index) return false;
  if (Published<kv::Store>::ReadGuard((*catalog)->keys()->published())->is_in_use()) return false;
  const Published<registry::Snapshot>::ReadGuard snapshot((*catalog)->published());
  return HasOnlyNode(*snapshot, options.node_id);
}

}  // namespace

absl::Status SetUnusedClusterAside(const ServerCatalogOptions& options, const Clock& clock) {
  if (options.data_dir.empty() || options.address.empty() || IsOnLoopback(options.address)) {
    return absl::OkStatus();
  }
  return SetClusterAsideIfUnused(options, clock);
}

absl::Status SetClusterAsideIfUnused(const ServerCatalogOptions& options, const Clock& clock) {
  const std::optional<peer::v1::Server> self = FindLoopbackServer(options);
  if (!self) return absl::OkStatus();
  if (!IsUnused(options, *self, clock)) {
    PHAROS_LOG(kWarn, "agent.server",
               "Keeping the single-server cluster in %s because it has data. New servers can join "
               "it, but this server cannot join another cluster until data_dir is emptied",
               options.data_dir);
    return absl::OkStatus();
  }
  const std::string path = options.data_dir + "/raft", aside = path + ".unused";
  std::error_code error;
  std::filesystem::remove_all(aside, error);
  if (!error) std::filesystem::rename(path, aside, error);
  if (error) {
    return FileError("move", absl::StrFormat("%s to %s", path, aside), error.value());
  }
  PHAROS_LOG(kInfo, "agent.server",
             "Moved an unused single-server cluster to %s in order to join the other servers",
             aside);
  return absl::OkStatus();
}

}  // namespace pharos::cluster
