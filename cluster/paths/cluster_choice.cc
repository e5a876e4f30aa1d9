#include "cluster/paths/cluster_choice.h"

#include <algorithm>
#include <string_view>

#include "absl/strings/str_format.h"
#include "cluster/paths/cluster_rule.h"
#include "cluster/raft/servers/cluster_id.h"

namespace pharos::cluster {
namespace {

// A server's last message may be read this long after the server has stopped.
constexpr absl::Duration kMessageDelayMax = absl::Seconds(2);
// A longer time between two answers of a cluster, as when the machine was suspended, does not
// count.
constexpr absl::Duration kAnswerGapMax = absl::Seconds(10);
// A single attempt may fail because of a lost packet or a slow resolver.
constexpr int kMissesToForget = 3;

std::string_view WithoutPort(std::string_view address) {
  return address.substr(0, address.rfind(':'));
}

}  // namespace

void ClusterChoice::OnAttempt(const std::string& address) {
  if (tried_.size() < 2 * ServerChoice::kServersMax) {
    tried_.insert(address);
  } else {
    retry_.clear();
  }
  leaderless_.erase(address);
  std::erase_if(reached_,
                [](const auto& each) { return each.second.unanswered >= kMissesToForget; });
  for (auto& [id, reached] : reached_) reached.unanswered += reached.address == address ? 1 : 0;
}

void ClusterChoice::OnMember(const std::string& current, const Member& member, MonotonicTime now) {
  named_.SetMemberJoin(member.name, member.join, now);
  const auto has_its_address = [&member](const auto& server) {
    return WithoutPort(server.first) == WithoutPort(member.address);
  };
  const bool is_former_removed = member.has_left && member.cluster_id == former_.id &&
                                 std::erase_if(former_node_ids_, has_its_address) > 0 &&
                                 former_node_ids_.empty();
  if (is_former_removed || named_.HasMemberJoined(current, current, former_.left_at) ||
      named_.HasMemberJoined(former_.id, current, former_.left_at))
    former_ = {};
  if (!member.has_left && std::ranges::any_of(own_node_ids_, has_its_address) &&
      at_own_addresses_.size() < ServerChoice::kServersMax)
    at_own_addresses_.insert(member.cluster_id);
}

bool ClusterChoice::IsInPool(const std::string& cluster_id) const {
  return std::ranges::any_of(cluster_ids_,
                             [&](const auto& each) { return each.second == cluster_id; });
}

void ClusterChoice::OnMoved(const std::string& former_id, MonotonicTime now) {
  former_ = {is_admitted_provisionally_ ? former_id : "", now};
  former_node_ids_ = own_node_ids_;
}

void ClusterChoice::OnOwnServer(const Addresses& members, std::optional<MonotonicTime> led_at) {
  own_ = {members.begin(), members.end()};
  has_own_answered_ = true;
  was_own_configured_ = IsOwnConfigured();
  was_own_removed_ = false;
  refused_.clear();
  is_waiting_ = false;
  leaderless_.insert(members.front());
  if (!led_at) return;
  led_at_ = *led_at;
  tried_.clear();
  leaderless_.clear();
  reached_.clear();
  retry_.clear();
  at_own_addresses_.clear();
  const Addresses known = servers_.Addresses();
  others_.emplace(known.begin(), known.end());
  for (const std::string& address : members) {
    others_->erase(address);
    if (named_.WasJoined(address)) former_ = {};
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

std::optional<std::string> ClusterChoice::FindUntried() const {
  std::optional<std::string> found;
  for (const std::string& address : own_) {
    if (!has_own_answered_ && !tried_.contains(address)) found = address;
  }
  for (const std::string& address : servers_.Addresses()) {
    if (tried_.contains(address)) continue;
    if (servers_.IsAlive(address)) return address;
    if (own_.contains(address)) found = address;
  }
  return found;
}

bool ClusterChoice::HasTriedAll(MonotonicTime now) const {
  return !FindUntried() && (has_own_answered_ || now.millis() >= servers_.join_from_ms());
}

std::optional<std::string> ClusterChoice::FindConfigured(const std::string& current) const {
  if (!has_own_answered_ || IsOwnConfigured()) return std::nullopt;
  for (const auto& [address, id] : cluster_ids_) {
    if (named_.IsConfigured(address) && id != current && !IsLaterRecovery(current, id))
      return address;
  }
  return std::nullopt;
}

std::optional<std::string> ClusterChoice::FindPreferred(const std::string& current,
                                                        MonotonicTime now) const {
  for (const auto& [address, id] : cluster_ids_) {
    if (id == current) continue;
    ClusterFacts facts = FactsOf(current, {id, {address}, true, absl::InfiniteDuration()}, now);
    facts.own = ClusterFacts::Own::kMayHaveLeader;
    if (has_own_answered_ && JudgeCluster(facts) == ClusterVerdict::kMove) return address;
  }
  return std::nullopt;
}

bool ClusterChoice::IsNamed(const std::string& current, const Offer& offer,
                            MonotonicTime now) const {
  // After a provisional move, retry_join is resolved regularly, and earlier commands are outdated.
  const bool is_former = former_.LeftAgo(offer.cluster_id, now) <= kReturnWithin;
  const MonotonicTime ever = MonotonicTime::InfinitePast();
  const bool reuses_address = at_own_addresses_.contains(offer.cluster_id);
  return named_.HasMemberJoined(current, offer.cluster_id, is_former ? former_.left_at : ever) ||
         std::ranges::any_of(offer.servers, [&](const std::string& address) {
           return IsListed(address) || (named_.IsNamed(address, is_former ? ever : led_at_) &&
                                        !(reuses_address && named_.IsViaClient(address)) &&
                                        !(is_former && named_.IsGuessed(address)));
         });
}

bool ClusterChoice::MayOwnBeConfigured(const std::string& current, const Offer& offer) const {
  return std::ranges::any_of(named_.configured(),
                             [&](const std::string& address) {
                               const auto id = cluster_ids_.find(address);
                               if (id != cluster_ids_.end()) return id->second == current;
                               return std::ranges::count(offer.servers, address) == 0 &&
                                      (own_node_ids_.empty() || own_node_ids_.contains(address));
                             }) ||
         std::ranges::any_of(own_node_ids_, [&](const auto& own) {
           return IsListed(own.first) && std::ranges::count(offer.servers, own.first) == 0;
         });
}

ClusterFacts::Own ClusterChoice::OwnState(MonotonicTime now) const {
  using enum ClusterFacts::Own;
  if (!HasTriedAll(now)) return kMayHaveLeader;
  if (!leaderless_.empty()) return kLeaderless;
  return was_own_removed_ ? kRemoved : kSilent;
}

ClusterFacts ClusterChoice::FactsOf(const std::string& current, const Offer& offer,
                                    MonotonicTime now) const {
  const auto has = [&offer](const auto& is) { return std::ranges::any_of(offer.servers, is); };
  const std::string& id = offer.cluster_id;
  ClusterFacts facts;
  facts.own = OwnState(now);
  facts.is_restart_in_place = is_restart_in_place_;
  facts.relation = RelationOf(id, current);
  facts.has_leader = offer.has_leader;
  facts.is_named = IsNamed(current, offer, now);
  if (has_own_answered_) {
    facts.is_only_named =
        has([only = FindConfigured(current)](const auto& at) { return at == only; });
  } else {
    facts.is_only_named = facts.own == ClusterFacts::Own::kSilent && facts.is_named &&
                          !MayOwnBeConfigured(current, offer);
  }
  facts.is_joined = has([this](const auto& at) { return named_.WasJoined(at); }) ||
                    (has_own_answered_ && named_.HasMemberJoined(current, id, led_at_));
  facts.is_newer_than_loss = offer.age && *offer.age - kMessageDelayMax < now - led_at_;
  facts.is_new_in_pool = others_ && !has([this](const auto& at) { return others_->contains(at); });
  facts.reuses_address = at_own_addresses_.contains(id);
  if (const auto reached = reached_.find(id); reached != reached_.end())
    facts.reached_for = reached->second.total;
  facts.left_ago = former_.LeftAgo(id, now);
  return facts;
}

void ClusterChoice::OnOtherCluster(const std::string& current, const Offer& offer,
                                   MonotonicTime now) {
  const std::string& address = offer.servers.front();
  const auto own_id = own_node_ids_.find(address);
  const auto its_id = offer.node_ids.find(address);
  if (own_id != own_node_ids_.end() && its_id != offer.node_ids.end() && *own_id != *its_id) {
    at_own_addresses_.insert(offer.cluster_id);
  } else if (has_own_answered_ && own_.erase(address) > 0 && own_.empty()) {
    was_own_removed_ = true;  // Each of its servers has joined another cluster.
  }

  if (reached_.size() > ServerChoice::kServersMax) reached_.clear();
  const auto [at, is_first] = reached_.try_emplace(offer.cluster_id, Reached{address, now});
  at->second = {address, now, at->second.total + std::min(now - at->second.at, kAnswerGapMax)};
  if (!is_first) return;
  // Earlier attempts may have failed only because this agent's network was down.
  std::erase_if(tried_, [&](const std::string& tried) {
    const auto id = cluster_ids_.find(tried);
    const bool may_be_own = id == cluster_ids_.end() ? own_.contains(tried) : id->second == current;
    return may_be_own && tried != address && !leaderless_.contains(tried);
  });
  retry_ = address;
  if (!FindUntried()) retry_.clear();
}

std::optional<std::string> ClusterChoice::NextServer(MonotonicTime now) {
  if (retry_.empty()) return servers_.Pick(now.millis());
  const std::optional<std::string> untried = FindUntried();
  return untried ? *untried : std::exchange(retry_, {});
}

absl::Status ClusterChoice::AdmitFirst(const Offer& offer, MonotonicTime now) const {
  const auto is_named = [this](const auto& at) {
    return IsListed(at) || named_.IsNamed(at, led_at_);
  };
  const auto may_be_preferred = [&](const std::string& at) {
    return servers_.IsAlive(at) && std::ranges::count(offer.servers, at) == 0 &&
           (now.millis() < servers_.join_from_ms() ||
            (!tried_.contains(at) && (IsListed(at) || named_.IsConfigured(at))));
  };
  if (std::ranges::any_of(offer.servers, is_named) ||
      std::ranges::none_of(servers_.Addresses(), may_be_preferred))
    return absl::OkStatus();
  return absl::FailedPreconditionError("its cluster has none of the servers in retry_join");
}

absl::Status ClusterChoice::Admit(const std::string& current, const Offer& offer,
                                  MonotonicTime now) {
  if (current.empty()) return AdmitFirst(offer, now);
  if (offer.cluster_id == current) return absl::OkStatus();
  OnOtherCluster(current, offer, now);
  const ClusterVerdict verdict = JudgeCluster(FactsOf(current, offer, now));
  if (verdict != ClusterVerdict::kStay && refused_ == offer.cluster_id) refused_.clear();
  switch (verdict) {
    case ClusterVerdict::kMove:
    case ClusterVerdict::kMoveProvisionally:
      is_admitted_provisionally_ = verdict == ClusterVerdict::kMoveProvisionally;
      return absl::OkStatus();
    case ClusterVerdict::kStay:
      return absl::FailedPreconditionError(
          offer.has_leader ? "it belongs to another cluster"
                           : "it belongs to another cluster, which has no leader");
    case ClusterVerdict::kWait:
      is_waiting_ = true;
      return absl::FailedPreconditionError(
          absl::StrFormat("it belongs to another cluster. This agent moves there if its own "
                          "servers stay away for %s, or after `pharos join` with that IP address",
                          absl::FormatDuration(kMoveAfter)));
    case ClusterVerdict::kRefuse:
      break;
  }
  refused_ = offer.cluster_id;
  return absl::FailedPreconditionError(
      "it belongs to another cluster, which ran beside this agent's. To move to it, run `pharos "
      "join` with its IP address, without the port");
}

}  // namespace pharos::cluster
