// Where the servers of a pool are, by their names there: one that moves leaves its old address
// behind, where nobody is to look for it any more. One thread.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>

namespace pharos::cluster {

class ServerAddresses {
 public:
  // Notes where the server is now. Returns the address at which nobody is any more, if there is
  // one.
  std::optional<std::string> Set(const std::string& name, const std::string& address) {
    std::string& known = addresses_[name];
    const std::string before = std::exchange(known, address);
    if (before.empty() || before == address || IsTaken(before)) return std::nullopt;
    return before;
  }
  // The same for a server that has left.
  std::optional<std::string> Remove(const std::string& name) {
    const auto found = addresses_.find(name);
    if (found == addresses_.end()) return std::nullopt;
    const std::string before = found->second;
    addresses_.erase(found);
    if (IsTaken(before)) return std::nullopt;
    return before;
  }

 private:
  bool IsTaken(const std::string& address) const {
    return std::any_of(addresses_.begin(), addresses_.end(),
                       [&](const auto& server) { return server.second == address; });
  }
  std::map<std::string, std::string> addresses_;  // By name.
};

}  // namespace pharos::cluster
