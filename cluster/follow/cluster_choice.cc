#include "cluster/follow/cluster_choice.h"

#include <algorithm>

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

void ClusterChoice::OnLed(const std::vector<std::string>& members, MonotonicTime at) {
  own_ = {members.begin(), members.end()};
  tried_.clear();
  leaderless_.clear();
  led_at_ = at;
  was_led_ = true;
}

void ClusterChoice::Forget(const std::string& address) {
  own_.erase(address);
  tried_.erase(address);
  leaderless_.erase(address);
}

bool ClusterChoice::HasTriedAll(MonotonicTime now) const {
  const auto is_tried = [this](const std::string& address) { return tried_.contains(address); };
  const auto is_ruled_out = [&](const std::string& address) {
    return is_tried(address) || !(servers_.IsAlive(address) || own_.contains(address));
  };
  return std::ranges::all_of(servers_.Addresses(), is_ruled_out) &&
         (was_led_ ||
          (now.millis() >= servers_.join_from_ms() && std::ranges::all_of(own_, is_tried)));
}

absl::Status ClusterChoice::Admit(const Provenance& current, const Offer& offer,
                                  MonotonicTime now) {
  const bool is_successor = !offer.age || IsSuccessor(*offer.age - kMessageDelayMax, now - led_at_);
  const Replacement replacement = JudgeReplacement(current, offer.catalog);
  if (IsLaterRecovery(current.cluster_id, offer.catalog.cluster_id)) {
    own_.erase(offer.address);
    if (offer.age && HasTriedAll(now) && leaderless_.empty() && (is_successor || own_.empty()))
      return absl::OkStatus();
    return absl::FailedPreconditionError(
        "this agent follows a recovery of the cluster, which has left that server out. If the "
        "recovery was a mistake, stop its servers and remove them with `pharos force-leave`");
  }
  if (replacement == Replacement::kOlder) {
    if (is_successor) return absl::OkStatus();
    return absl::FailedPreconditionError(
        "it has lost changes that this agent has, because the servers' disks were rolled back. "
        "Restore a newer snapshot. To accept the loss, run `pharos snapshot save` and then "
        "`pharos snapshot restore` on a server");
  }
  const bool is_recovery = IsLaterRecovery(offer.catalog.cluster_id, current.cluster_id);
  if (replacement == Replacement::kAccepted && !is_recovery) return absl::OkStatus();

  own_.erase(offer.address);
  // A recovery leaves servers without a leader behind. A new cluster is no substitute for them.
  if (!HasTriedAll(now) || (!is_recovery && !leaderless_.empty()))
    return absl::FailedPreconditionError("it belongs to another cluster");
  const bool is_configured = std::ranges::count(servers_.join(), offer.address) > 0;
  if (is_successor || own_.empty() || (is_configured && !is_recovery)) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "it belongs to another cluster, which already existed beside this agent's. To move to it, "
      "remove the former servers with `pharos force-leave`, or list only its servers in "
      "retry_join and restart this agent");
}

absl::Status ClusterChoice::AdmitFirst(const std::vector<std::string>& members) const {
  const auto is_member = [&](const std::string& address) {
    return std::ranges::count(members, address) > 0;
  };
  const auto is_worth_trying = [this](const std::string& address) {
    return servers_.IsAlive(address) && !tried_.contains(address);
  };
  if (std::ranges::any_of(servers_.join(), is_member) ||
      std::ranges::none_of(servers_.join(), is_worth_trying))
    return absl::OkStatus();
  return absl::FailedPreconditionError("its cluster has none of the servers in retry_join");
}

}  // namespace pharos::cluster
