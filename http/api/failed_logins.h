// How often a client may come with tokens that do not exist, so that nobody finds one by trying.
#pragma once

#include <algorithm>
#include <string>

#include "absl/container/flat_hash_map.h"
#include "base/times.h"

namespace pharos::http {

// Of one thread. Programs with an old token ask on and on, and are to hear why; so there is room
// for them.
class FailedLogins {
 public:
  static constexpr double kAtOnceMax = 2000;
  static constexpr double kPerSecond = 200;
  static constexpr size_t kClientsMax = 4096;

  // Notes a failure. False: there were too many, and the next one is to wait.
  bool Add(const std::string& client, MonotonicTime now) {
    if (clients_.size() >= kClientsMax && !clients_.contains(client)) clients_.clear();
    Client& its =
        clients_.try_emplace(client, Client{.left = kAtOnceMax, .seen = now}).first->second;
    its.left = std::min(kAtOnceMax, its.left + absl::ToDoubleSeconds(now - its.seen) * kPerSecond);
    its.seen = now;
    if (its.left < 1) return false;
    --its.left;
    return true;
  }
  // Whether Add would return false.
  bool IsExhausted(const std::string& client, MonotonicTime now) const {
    const auto found = clients_.find(client);
    return found != clients_.end() &&
           found->second.left + absl::ToDoubleSeconds(now - found->second.seen) * kPerSecond < 1;
  }

 private:
  struct Client {
    double left;
    MonotonicTime seen;
  };
  absl::flat_hash_map<std::string, Client> clients_;  // By IP address.
};

}  // namespace pharos::http
