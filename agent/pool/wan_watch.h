// What a server looks after in the WAN pool: that the servers of its datacenter are in it, and that
// no other cluster there has the datacenter's name. Pure: members and times come in.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "base/times.h"
#include "cluster/gossip/serf.h"

namespace pharos::agent {

using Members = std::map<std::string, gossip::Member>;  // By name.

// Both pools as this server sees them.
struct PoolsView {
  std::string datacenter;
  std::string node_name;
  const Members& lan;
  const Members& wan;
};

// Whether the member is a server of ours, of whatever datacenter.
bool IsServer(const gossip::Member& member);

// The servers that live in the LAN pool and not in the WAN pool, as Pool::Join takes them.
std::vector<std::string> FindMissingInWan(const PoolsView& pools);

class NamesakeWatch {
 public:
  // A server that starts may be in one pool before it is in the other.
  static constexpr absl::Duration kPatience = absl::Seconds(6);

  // A description of each of the living servers that say they are of this datacenter and are not in
  // its pool. To be asked every few seconds.
  std::vector<std::string> Watch(const PoolsView& pools, MonotonicTime now);

 private:
  std::map<std::string, MonotonicTime> strangers_;  // By their names in the WAN pool.
};

}  // namespace pharos::agent
