// The servers that the operator has named, in retry_join as it last resolved or with a `join`
// command (docs/decisions/0058-which-cluster-an-agent-follows.md). It reads no clock.
#pragma once

#include <algorithm>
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
    resolved_at_ = now;
  }
  // The cluster that a `join` on that member of the pool has led to; empty if there is none.
  void SetMemberJoin(const std::string& member, const std::string& cluster_id, MonotonicTime now) {
    const auto known = member_joins_.find(member);
    if (known != member_joins_.end() && known->second.first == cluster_id) return;
    member_joins_.erase(member);
    if (!cluster_id.empty() && member_joins_.size() < kJoinedMax)
      member_joins_[member] = {cluster_id, now};
  }
  // A command is used up once it has been followed.
  void ForgetCommand(const std::string& address) { joined_.erase(address); }

  bool IsConfigured(const std::string& address) const { return configured_.contains(address); }
  const std::set<std::string>& configured() const { return configured_; }
  bool IsViaClient(const std::string& address) const { return via_clients_.contains(address); }
  bool WasJoined(const std::string& address) const { return joined_.contains(address); }
  // What retry_join resolved to before `since` does not count.
  bool IsNamed(const std::string& address, MonotonicTime since) const {
    return WasJoined(address) || (resolved_at_ >= since && IsConfigured(address));
  }
  // Whether this agent has learned, at `since` or later, of a `join` of that cluster on any member.
  bool HasMemberJoined(const std::string& cluster_id,
                       MonotonicTime since = MonotonicTime::InfinitePast()) const {
    return std::ranges::any_of(member_joins_, [&](const auto& each) {
      return each.second.first == cluster_id && each.second.second >= since;
    });
  }

 private:
  static constexpr size_t kJoinedMax = 1024;

  std::set<std::string> configured_, via_clients_, joined_;
  std::map<std::string, std::pair<std::string, MonotonicTime>> member_joins_;  // By member.
  MonotonicTime resolved_at_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
