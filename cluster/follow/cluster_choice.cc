#include "cluster/follow/cluster_choice.h"

#include <algorithm>

#include "cluster/follow/cluster_rule.h"
#include "cluster/raft/cluster_id.h"

namespace pharos::cluster {
namespace {

// A server's last message may be read this long after the server has stopped.
constexpr absl::Duration kMessageDelayMax = absl::Seconds(2);

}  // namespace

void ClusterChoice::OnAttempt(const std::string& address) {
  if (tried_.size() < 2 * ServerChoice::kServersMax) tried_.insert(address);
  leaderless_.erase(address);
}

void ClusterChoice::OnOwnServer(const Addresses& members, std::optional<MonotonicTime> led_at) {
  own_ = {members.begin(), members.end()};
  has_own_answered_ = true;
  was_own_configured_ = IsOwnConfigured();
  was_own_removed_ = false;
  refused_.clear();
  leaderless_.insert(members.front());
  if (!led_at) return;
  led_at_ = *led_at;
  tried_.clear();
  leaderless_.clear();
  const Addresses known = servers_.Addresses();
  others_.emplace(known.begin(), known.end());
  for (const std::string& address : members) {
    others_->erase(address);
    named_.ForgetCommand(address);
  }
}

void ClusterChoice::SetCluster(const std::string& address, const std::string& cluster_id) {
  cluster_ids_.erase(address);
  if (!cluster_id.empty() && servers_.IsAlive(address)) cluster_ids_[address] = cluster_id;
}

void ClusterChoice::Forget(const std::string& address) {
  if (own_.erase(address) > 0 && own_.empty()) was_own_removed_ = true;
  cluster_ids_.erase(address);
  tried_.erase(address);
  leaderless_.erase(address);
}

bool ClusterChoice::IsListed(const std::string& address) const {
  return std::ranges::count(servers_.join(), address) > 0;
}

bool ClusterChoice::IsOwnConfigured() const {
  return was_own_configured_ || std::ranges::any_of(own_, [this](const std::string& address) {
           return IsListed(address) || named_.IsConfigured(address);
         });
}

bool ClusterChoice::HasTriedAll(MonotonicTime now) const {
  const auto is_tried = [this](const std::string& address) { return tried_.contains(address); };
  const auto is_ruled_out = [&](const std::string& address) {
    return is_tried(address) || !(servers_.IsAlive(address) || own_.contains(address));
  };
  return std::ranges::all_of(servers_.Addresses(), is_ruled_out) &&
         (has_own_answered_ ||
          (now.millis() >= servers_.join_from_ms() && std::ranges::all_of(own_, is_tried)));
}

std::optional<std::string> ClusterChoice::FindConfigured(const std::string& current) const {
  if (!has_own_answered_ || IsOwnConfigured()) return std::nullopt;
  for (const auto& [address, id] : cluster_ids_) {
    if (named_.IsConfigured(address) && id != current && !IsLaterRecovery(current, id))
      return address;
  }
  return std::nullopt;
}

absl::Status ClusterChoice::Admit(const std::string& current, const Offer& offer,
                                  MonotonicTime now) {
  const auto has = [&offer](const auto& is) { return std::ranges::any_of(offer.servers, is); };
  const bool is_named =
      has([this](const auto& at) { return IsListed(at) || named_.IsNamed(at, led_at_); });
  if (current.empty()) {
    const auto may_be_preferred = [&](const std::string& at) {
      return servers_.IsAlive(at) && std::ranges::count(offer.servers, at) == 0 &&
             (now.millis() < servers_.join_from_ms() ||
              (!tried_.contains(at) && (IsListed(at) || named_.IsConfigured(at))));
    };
    if (is_named || std::ranges::none_of(servers_.Addresses(), may_be_preferred))
      return absl::OkStatus();
    return absl::FailedPreconditionError("its cluster has none of the servers in retry_join");
  }
  if (offer.cluster_id == current) return absl::OkStatus();
  // That machine no longer runs a server of this agent's cluster.
  if (has_own_answered_ && own_.erase(offer.servers.front()) > 0 && own_.empty())
    was_own_removed_ = true;
  using enum ClusterFacts::Own;
  const ClusterVerdict verdict = JudgeCluster({
      .own = !HasTriedAll(now)      ? kMayHaveLeader
             : !leaderless_.empty() ? kLeaderless
             : was_own_removed_     ? kRemoved
                                    : kSilent,
      .relation = RelationOf(offer.cluster_id, current),
      .has_leader = offer.has_leader,
      .is_named = is_named,
      .is_only_named =
          has([configured = FindConfigured(current)](const auto& at) { return at == configured; }),
      .is_joined = has([this](const auto& at) { return named_.WasJoined(at); }),
      .is_newer_than_loss = offer.age && *offer.age - kMessageDelayMax < now - led_at_,
      .is_new_in_pool =
          !offer.age || (others_ && !has([this](const auto& at) { return others_->contains(at); })),
  });
  if (verdict == ClusterVerdict::kMove) return absl::OkStatus();
  if (!offer.has_leader)
    return absl::FailedPreconditionError("it belongs to another cluster, which has no leader");
  if (verdict == ClusterVerdict::kStay)
    return absl::FailedPreconditionError("it belongs to another cluster");
  refused_ = offer.cluster_id;
  return absl::FailedPreconditionError(
      "it belongs to another cluster, which ran beside this agent's. To move to it, run `pharos "
      "join` with its IP address, without the port");
}

}  // namespace pharos::cluster
