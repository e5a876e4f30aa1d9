// The servers that the operator has named, in retry_join as it last resolved or with a `join`
// command (docs/decisions/0058-which-cluster-an-agent-follows.md). It reads no clock.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "base/times.h"

namespace pharos::cluster {

// Where one attempt to join has led.
struct JoinResult {
  std::set<std::string> servers;  // IP:PORT of their server ports.
  bool is_command = false;
  std::set<std::string> via_clients = {};  // Those to which only a client agent has led.
  std::set<std::string> guessed = {};  // Those to which only a load balancer or NAT may have led.
};

// The last `join` command on a member of the pool.
struct MemberJoin {
  std::string from, to;    // Cluster IDs: the member's own at that time, and the joined one.
  bool is_recent = false;  // Otherwise the member was found with it, and its age is unknown.
  uint64_t number = 0;     // Counts the commands, so that a repeated one is news.
};

class NamedServers {
 public:
  void Add(JoinResult join, MonotonicTime now) {
    if (join.is_command) {
      if (joined_.size() >= kJoinedMax) joined_.clear();
      return joined_.merge(join.servers);
    }
    configured_ = std::move(join.servers);
    via_clients_ = std::move(join.via_clients);
    guessed_ = std::move(join.guessed);
    resolved_at_ = now;
  }
  // `join` is empty if there is none.
  void SetMemberJoin(const std::string& member, const MemberJoin& join, MonotonicTime now) {
    const auto known = member_joins_.find(member);
    if (known != member_joins_.end() && known->second.first.from == join.from &&
        known->second.first.to == join.to && known->second.first.number == join.number)
      return;
    member_joins_.erase(member);
    if (!join.to.empty() && member_joins_.size() < kJoinedMax)
      member_joins_[member] = {join, join.is_recent ? now : MonotonicTime::InfinitePast()};
  }
  // A command is used up once it has been followed.
  void ForgetCommand(const std::string& address) { joined_.erase(address); }

  bool IsConfigured(const std::string& address) const { return configured_.contains(address); }
  const std::set<std::string>& configured() const { return configured_; }
  bool IsViaClient(const std::string& address) const { return via_clients_.contains(address); }
  bool IsGuessed(const std::string& address) const { return guessed_.contains(address); }
  bool WasJoined(const std::string& address) const { return joined_.contains(address); }
  // What retry_join resolved to before `since` does not count.
  bool IsNamed(const std::string& address, MonotonicTime since) const {
    return WasJoined(address) || (resolved_at_ >= since && IsConfigured(address));
  }
  // Whether a member of the cluster `from` has joined `to`, at `since` or later. An empty `from`
  // stands for any cluster but `to`.
  bool HasMemberJoined(const std::string& from, const std::string& to,
                       MonotonicTime since = MonotonicTime::InfinitePast()) const {
    return std::ranges::any_of(member_joins_, [&](const auto& each) {
      const auto& [join, at] = each.second;
      return (from.empty() ? join.from != to : join.from == from) && join.to == to && at >= since;
    });
  }

 private:
  static constexpr size_t kJoinedMax = 1024;

  std::set<std::string> configured_, via_clients_, guessed_, joined_;
  std::map<std::string, std::pair<MemberJoin, MonotonicTime>> member_joins_;  // By member.
  MonotonicTime resolved_at_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
