// The servers that the operator has named, in retry_join as it last resolved or with a `join`
// command (docs/decisions/0058-which-cluster-an-agent-follows.md). It reads no clock.
#pragma once

#include <set>
#include <string>
#include <utility>

#include "base/times.h"

namespace pharos::cluster {

// Where one attempt to join has led.
struct JoinResult {
  std::set<std::string> servers;  // IP:PORT of their server ports.
  bool is_command = false;
};

class NamedServers {
 public:
  void Add(JoinResult join, MonotonicTime now) {
    if (join.is_command) {
      if (joined_.size() >= kJoinedMax) joined_.clear();
      return joined_.merge(join.servers);
    }
    configured_ = std::move(join.servers);
    resolved_at_ = now;
  }
  // A command is used up once it has been followed.
  void ForgetCommand(const std::string& address) { joined_.erase(address); }

  bool IsConfigured(const std::string& address) const { return configured_.contains(address); }
  bool WasJoined(const std::string& address) const { return joined_.contains(address); }
  // What retry_join resolved to before `since` does not count.
  bool IsNamed(const std::string& address, MonotonicTime since) const {
    return WasJoined(address) || (resolved_at_ >= since && IsConfigured(address));
  }

 private:
  static constexpr size_t kJoinedMax = 1024;

  std::set<std::string> configured_, joined_;
  MonotonicTime resolved_at_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
