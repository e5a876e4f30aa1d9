// How an agent comes to servers of other datacenters.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "base/subscription.h"

namespace pharos::cluster {

// Metadata of a call about another datacenter: who asks is a server of this one that has no way
// there itself. It gets only what comes from that datacenter directly, as else two servers could
// give each other back their own words.
inline constexpr const char* kOnlyDirect = "pharos-only-direct";

struct Path {
  std::string address;  // IP:PORT of the server to ask.
  // It is of the agent's own datacenter, and asks on: this agent itself has no way there.
  bool by_neighbour = false;
  std::string datacenter{};  // Of that server; empty: this agent's.
  bool has_leader = true;    // False if that server is known to have none.
  bool operator==(const Path& other) const {
    return address == other.address && by_neighbour == other.by_neighbour;
  }
};

// Where datacenters are reached: servers of theirs, or of ours that ask on. Any thread.
class PathFinder {
 public:
  virtual ~PathFinder() = default;
  // All that are known, the nearest first, this agent's own among them.
  virtual std::vector<std::string> Datacenters() const = 0;
  // Whether there may be none that was not heard of yet.
  virtual bool IsComplete() const { return true; }
  // Whether the datacenter was given up in order, which is more than that it cannot be reached.
  virtual bool HasLeft(const std::string& datacenter) const = 0;
  // The server to ask about a datacenter, but not the one at `except`; nullopt: there is none that
  // answers.
  virtual std::optional<Path> PathTo(const std::string& datacenter,
                                     const std::string& except = "") = 0;
  virtual void OnFailed(const std::string& datacenter, const std::string& address) = 0;
  virtual void OnGood(const std::string& datacenter, const std::string& address) = 0;
  // There is a working connection to that server, which need not have a leader.
  virtual void OnConnected(const std::string& /*datacenter*/, const std::string& /*address*/) {}
  // Servers of clusters that may take the place of a datacenter's. They are to be asked about every
  // second whether they have a leader, and OnLeaderFound is called for those that have.
  virtual std::vector<Path> PathsToProbe() const { return {}; }
  virtual void OnLeaderFound(const Path& /*path*/) {}
  // Grows when another cluster takes the place of a datacenter's. Earlier paths are wrong then.
  virtual uint64_t cluster_changes() const { return 0; }
  // Whether every path is a server of this datacenter, as on a client agent.
  virtual bool uses_own_servers() const { return false; }
  // A request has found no path, so servers that were down should be tried again soon.
  virtual void OnPathWanted() {}
  // Calls `listener`, on any thread, when Datacenters or IsComplete may have changed.
  Subscription OnDatacenters(std::function<void()> listener) {
    return datacenters_changed_.Add(std::move(listener));
  }

 protected:
  Signal<> datacenters_changed_;
};

// Why nothing comes of a question about a datacenter to which there is no path.
inline absl::Status NoPathTo(const std::string& datacenter) {
  return absl::UnavailableError("no server in datacenter \"" + datacenter + "\" can be reached");
}

}  // namespace pharos::cluster
