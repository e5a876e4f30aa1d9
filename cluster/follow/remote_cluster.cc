#include "cluster/follow/remote_cluster.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/raft/cluster_id.h"
#include "cluster/raft/replacement.h"

namespace pharos::cluster {
namespace {

// The WAN pool may take this long to notice that a server has failed.
constexpr absl::Duration kDetectionMax = absl::Minutes(2);
// It tells of a datacenter's servers in any order within this time.
constexpr absl::Duration kFirstNewsMax = absl::Seconds(10);

}  // namespace

void RemoteCluster::Set(const std::string& name, std::optional<Server> server, MonotonicTime now,
                        absl::Time date) {
  if (server) {
    // One that cannot read its disk for a while has not changed its cluster.
    if (server->cluster_id.empty()) server->cluster_id = servers_[name].cluster_id;
    // The pool may notice only later that the former owner of the address is gone.
    if (server->is_alive && !server->cluster_id.empty()) {
      std::erase_if(servers_,
                    [&](const auto& other) { return other.second.address == server->address; });
    }
    servers_[name] = *std::move(server);
  } else {
    servers_.erase(name);
  }
  const auto is_up = [this](const auto& each) {
    return each.second.is_alive && !cluster_id_.empty() && each.second.cluster_id == cluster_id_;
  };
  down_since_ = std::ranges::any_of(servers_, is_up) ? std::nullopt
                                                     : std::optional(down_since_.value_or(now));
  for (const auto& [other_name, other] : servers_) {
    if (!other.is_alive || IsOfCluster(other) || !ShouldMoveTo(other.cluster_id, now, date))
      continue;
    cluster_id_ = other.cluster_id;
    down_since_.reset();
  }
}

bool RemoteCluster::ShouldMoveTo(const std::string& cluster_id, MonotonicTime now,
                                 absl::Time date) const {
  const auto remains = [this](const auto& each) { return each.second.cluster_id == cluster_id_; };
  if (cluster_id_.empty() || std::ranges::none_of(servers_, remains)) return true;
  const absl::Duration age = AgeOfId(cluster_id, date);
  if (down_since_) return IsSuccessor(age, now - *down_since_ + kDetectionMax);
  return now - found_at_ < kFirstNewsMax && age > AgeOfId(cluster_id_, date);
}

bool RemoteCluster::IsOfCluster(const Server& server) const {
  return server.cluster_id.empty() || server.cluster_id == cluster_id_;
}

std::map<std::string, bool> RemoteCluster::Usable() const {
  std::map<std::string, bool> usable;
  for (const auto& [name, server] : servers_) {
    if (IsOfCluster(server)) usable[server.address] |= server.is_alive;
  }
  return usable;
}

std::vector<std::string> RemoteCluster::Ignored() const {
  std::vector<std::string> ignored;
  for (const auto& [name, server] : servers_) {
    if (server.is_alive && !IsOfCluster(server))
      ignored.push_back(absl::StrCat(name, " at ", server.address));
  }
  return ignored;
}

}  // namespace pharos::cluster
