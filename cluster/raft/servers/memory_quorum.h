// When a -dev agent recovers its cluster (docs/decisions/0064-dev-agents-merge.md). A
// server in memory that restarts has lost its vote for good. It does no I/O and reads no clock.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/times.h"
#include "cluster/raft/servers/autopilot.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Whether these are the members of a cluster of -dev agents. Some may never have been heard from.
bool IsInMemory(const std::vector<AutopilotServer>& members);

class MemoryQuorum {
 public:
  // Of any server, whatever its cluster.
  void OnAnswer(const peer::v1::IntroduceResponse& answer, MonotonicTime now);
  // The node IDs of the servers that have left the gossip pool.
  void SetDeparted(std::set<std::string> node_ids) { departed_ = std::move(node_ids); }

  // Whether `members` can never elect a leader again, and this server is the one to continue as the
  // only voter. `own` is what it answers itself. A member that is merely silent may be in a
  // partition.
  bool ShouldRecover(const peer::v1::IntroduceResponse& own,
                     const std::vector<AutopilotServer>& members, MonotonicTime now);

  // Whether a server answers that has neither the name nor the address of a member. It may replace
  // one, which would then never return.
  bool HasNewcomer(const std::vector<AutopilotServer>& members) const;

 private:
  struct Heard {
    peer::v1::IntroduceResponse answer;
    MonotonicTime at;
  };

  void Expire(MonotonicTime now);
  bool Answers(uint64_t raft_id) const;
  bool IsGone(const peer::v1::Server& member) const;

  std::map<std::string, Heard> heard_;  // The latest answer from each address.
  std::set<std::string> departed_;
};

}  // namespace pharos::cluster
