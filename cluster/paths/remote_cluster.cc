#include "cluster/paths/remote_cluster.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "cluster/paths/cluster_rule.h"
#include "cluster/raft/servers/cluster_id.h"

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
    const auto is_former = [this](const auto& each) {
      return each.second.cluster_id == former_.id;
    };
    if (std::ranges::none_of(servers_, is_former)) former_ = {};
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

std::vector<std::string> RemoteCluster::ToProbe(MonotonicTime now) const {
  std::vector<std::string> addresses;
  for (const auto& [name, other] : servers_) {
    if (other.is_alive && !IsOfCluster(other) &&
        (IsDown(now) || former_.LeftAgo(other.cluster_id, now) <= kReturnWithin))
      addresses.push_back(other.address);
  }
  return addresses;
}

void RemoteCluster::OnLeaderFound(const std::string& address, MonotonicTime now) {
  std::erase_if(reached_,
                [now](const auto& each) { return now - each.second.until > kConnectionLossMax; });
  for (const auto& [name, other] : servers_) {
    if (other.is_alive && other.address == address)
      reached_.try_emplace(other.cluster_id, Reached{now, now}).first->second.until = now;
  }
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
    if (cluster_id_.empty() || server.cluster_id != cluster_id_) continue;
    was_configured_ |= named_.IsConfigured(server.address);
    if (named_.WasJoined(server.address)) former_ = {};
    named_.ForgetCommand(server.address);
  }
  if (named_.HasMemberJoined("", cluster_id_, former_.left_at)) former_ = {};
  for (const auto& [name, other] : servers_) {
    if (!other.is_alive || IsOfCluster(other)) continue;
    const ClusterVerdict verdict = Judge(other, now);
    if (verdict == ClusterVerdict::kMove || verdict == ClusterVerdict::kMoveProvisionally) {
      former_ = {verdict == ClusterVerdict::kMove ? "" : cluster_id_, now};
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

bool RemoteCluster::IsBystander(const Server& other) const {
  const auto seen = bystanders_.find(other.cluster_id);
  return seen != bystanders_.end() && other.confirmed <= seen->second;
}

ClusterFacts RemoteCluster::FactsOf(const Server& other, MonotonicTime now) const {
  using enum ClusterFacts::Own;
  const std::string& id = other.cluster_id;
  const bool is_first = cluster_id_.empty(), is_bystander = IsBystander(other);
  const MonotonicTime ever = MonotonicTime::InfinitePast();
  ClusterFacts facts;
  if (is_first || IsDown(now)) facts.own = kSilent;
  const auto remains = [this](const auto& each) { return each.second.cluster_id == cluster_id_; };
  if (!is_first && std::ranges::none_of(servers_, remains)) facts.own = kRemoved;
  // A server has no stored answers for other datacenters, so it does not wait for servers that
  // fail.
  const bool may_answer = heard_at_ != ever || std::ranges::any_of(servers_, [&](const auto& each) {
                            return remains(each) && !each.second.has_failed;
                          });
  // Only the bystanders are stored, so any other cluster may have been in use before the restart.
  facts.is_restart_in_place = is_restart_in_place_ && is_bystander && may_answer;
  facts.relation = RelationOf(id, cluster_id_);
  const auto reached = reached_.find(id);
  if (reached != reached_.end() && now - reached->second.until <= kConnectionLossMax) {
    facts.reached_for = reached->second.until - std::max(reached->second.since, heard_at_);
    facts.left_ago = former_.LeftAgo(id, now);
  }
  const bool is_former = facts.left_ago <= kReturnWithin;
  facts.is_named = named_.IsNamed(other.address, is_former ? ever : heard_at_) ||
                   named_.HasMemberJoined("", id, is_former ? former_.left_at : ever);
  facts.is_only_named = (is_first || facts.own == kMayHaveLeader) && !was_configured_ &&
                        named_.IsConfigured(other.address);
  // After an outage of the WAN, the datacenter's own servers get the time to answer too.
  facts.is_joined = (named_.WasJoined(other.address) ||
                     (heard_at_ != ever && named_.HasMemberJoined("", id, heard_at_))) &&
                    (is_first || !is_bystander || facts.reached_for >= kConnectionLossMax);
  const bool is_recent = heard_at_ == ever || other.confirmed_at >= heard_at_ - kConnectionLossMax;
  facts.is_newer_than_loss = bystanders_.contains(id)
                                 ? !is_bystander
                                 : is_recent && facts.relation != ClusterFacts::Relation::kLeftOut;
  facts.is_new_in_pool = !is_bystander;
  return facts;
}

ClusterVerdict RemoteCluster::Judge(const Server& other, MonotonicTime now) const {
  const ClusterFacts facts = FactsOf(other, now);
  // Of two clusters that a new server finds, the older one is less likely to be a test.
  const bool is_better_first = facts.own == ClusterFacts::Own::kMayHaveLeader && !was_configured_ &&
                               !IsBystander(other) && now - found_at_ < kFirstNewsMax &&
                               UnixMsOfId(other.cluster_id) < UnixMsOfId(cluster_id_);
  return is_better_first ? ClusterVerdict::kMove : JudgeCluster(facts);
}

bool RemoteCluster::IsIgnoredJoined() const {
  return std::ranges::any_of(servers_, [this](const auto& each) {
    const Server& other = each.second;
    return other.is_alive && !IsOfCluster(other) &&
           (named_.WasJoined(other.address) || named_.HasMemberJoined("", other.cluster_id));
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
