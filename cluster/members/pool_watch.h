// Servers that take part in Raft without being in the gossip pool of the others: by a gossip key of
// before, or a firewall. Such a one cannot see who is alive, so it is not healthy and does not
// lead. Pure functions of what a server sees.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "cluster/raft/servers/autopilot.h"

namespace pharos::cluster {

// A server's view of its pool.
struct PoolView {
  uint64_t self = 0;  // The Raft id of who looks.
  std::function<bool(const peer::v1::Server&)> has = [](const peer::v1::Server&) { return true; };
  bool anybody = true;  // Anybody at all is there but itself.
};

// Whether who looks is the one outside: of the servers that live it sees fewer than it does not.
bool IsOutsider(const AutopilotState& state, const PoolView& pool);

// Who is outside the pool is not healthy. One that is inside, but long silent in Raft, is a fault.
void JudgePool(const PoolView& pool, AutopilotState& state);

// Who could lead: a voter that lives and is in the pool of who leads now. 0: none.
uint64_t FindSuccessor(const AutopilotState& state, const PoolView& pool);

// What follows from that in time. One thread.
class PoolWatch {
 public:
  struct Step {
    std::vector<std::string> errors;  // For the log.
    uint64_t hand_to = 0;             // Who should lead instead of this server; 0: nobody.
  };
  // To be asked about every second.
  Step Watch(uint64_t now_ms, const AutopilotState& state, const PoolView& pool);

 private:
  struct Missing {
    uint64_t since_ms = 0;
    uint64_t said_ms = 0;  // 0: never.
  };
  std::map<uint64_t, Missing> missing_;  // By Raft id.
  uint64_t hand_over_ms_ = 0;            // 0: this server may lead.
};

}  // namespace pharos::cluster
