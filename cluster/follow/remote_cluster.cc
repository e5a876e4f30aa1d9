#include "cluster/follow/remote_cluster.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/follow/cluster_rule.h"
#include "cluster/raft/cluster_id.h"

namespace pharos::cluster {
namespace {

// The WAN pool may take this long to notice that a server has failed.
constexpr absl::Duration kDetectionMax = absl::Minutes(2);
// It tells of a datacenter's servers in any order within this time.
constexpr absl::Duration kFirstNewsMax = absl::Seconds(10);
// A connection may seem to work for this long after its server has failed.
constexpr absl::Duration kConnectionLossMax = absl::Seconds(5);
constexpr size_t kBystandersMax = 1024;

}  // namespace

void RemoteCluster::Set(const std::string& name, std::optional<Server> server, MonotonicTime now) {
  if (server) {
    const Server before = servers_[name];
    // One that cannot read its disk for a while has not changed its cluster.
    if (server->cluster_id.empty()) server->cluster_id = before.cluster_id;
    if (server->cluster_id != before.cluster_id || server->confirmed > before.confirmed)
      appeared_at_[name] = now;
    // The datacenter's own servers know best what has replaced them.
    if (!cluster_id_.empty() && before.cluster_id == cluster_id_)
      bystanders_.erase(server->cluster_id);
    // The pool may notice only later that the former owner of the address is gone.
    if (server->is_alive && !server->cluster_id.empty()) {
      std::erase_if(servers_,
                    [&](const auto& other) { return other.second.address == server->address; });
    }
    servers_[name] = *std::move(server);
  } else {
    servers_.erase(name);
  }
  std::erase_if(appeared_at_, [this](const auto& each) { return !servers_.contains(each.first); });
}

void RemoteCluster::OnConnection(const std::string& address, bool works, MonotonicTime now) {
  const auto found = std::ranges::find_if(servers_, [&](const auto& each) {
    return each.second.address == address && each.second.cluster_id == cluster_id_;
  });
  if (found == servers_.end()) return;
  found->second.has_failed = true;
  if (!works) return;
  heard_at_ = now;
  for (auto& [name, server] : servers_) server.has_failed = false;
}

bool RemoteCluster::IsDown(MonotonicTime now) const {
  // Failed connections prove nothing where only other servers of this datacenter have a path.
  const bool was_heard = heard_at_ != MonotonicTime::InfinitePast();
  return now - heard_at_ > kConnectionLossMax &&
         std::ranges::none_of(servers_, [&](const auto& each) {
           const Server& server = each.second;
           return server.cluster_id == cluster_id_ && server.is_alive &&
                  !(was_heard && server.has_failed);
         });
}

bool RemoteCluster::Choose(MonotonicTime now) {
  for (const auto& [name, server] : servers_) {
    was_configured_ |= !cluster_id_.empty() && server.cluster_id == cluster_id_ &&
                       named_.IsConfigured(server.address);
  }
  for (const auto& [name, other] : servers_) {
    if (!other.is_alive || IsOfCluster(other)) continue;
    if (ShouldMoveTo(other, now)) {
      bystanders_.erase(other.cluster_id);
      heard_at_ = MonotonicTime::InfinitePast();
      return !std::exchange(cluster_id_, other.cluster_id).empty();
    }
    const MonotonicTime up_until = std::max(heard_at_ - kConnectionLossMax, now - kDetectionMax);
    if (IsDown(now) || up_until <= appeared_at_[name]) continue;
    if (bystanders_.size() > kBystandersMax) bystanders_.erase(bystanders_.begin());
    int64_t& confirmed = bystanders_[other.cluster_id];
    confirmed = std::max(confirmed, other.confirmed);
  }
  return false;
}

bool RemoteCluster::ShouldMoveTo(const Server& other, MonotonicTime now) const {
  const auto remains = [this](const auto& each) { return each.second.cluster_id == cluster_id_; };
  const bool is_removed = !cluster_id_.empty() && std::ranges::none_of(servers_, remains);
  const bool is_down = cluster_id_.empty() || IsDown(now);
  const auto seen = bystanders_.find(other.cluster_id);
  const bool is_bystander = seen != bystanders_.end() && other.confirmed <= seen->second;
  // Of two clusters that a new server finds, the older one is less likely to be a test.
  if (!is_down && !was_configured_ && !is_bystander && now - found_at_ < kFirstNewsMax &&
      UnixMsOfId(other.cluster_id) < UnixMsOfId(cluster_id_))
    return true;
  using enum ClusterFacts::Own;
  return ClusterVerdict::kMove ==
         JudgeCluster({
             .own = is_removed ? kRemoved
                    : is_down  ? kSilent
                               : kMayHaveLeader,
             .relation = RelationOf(other.cluster_id, cluster_id_),
             .is_named = named_.IsNamed(other.address, heard_at_),
             .is_only_named = !is_down && !was_configured_ && named_.IsConfigured(other.address),
             .is_joined = named_.WasJoined(other.address),
             .is_newer_than_loss = seen != bystanders_.end() && !is_bystander,
             .is_new_in_pool = !is_bystander,
         });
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
