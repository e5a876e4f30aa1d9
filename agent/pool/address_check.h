// Finds out whether a client agent's advertised address has become unreachable
// (docs/decisions/0059-when-a-node-is-alive.md). It does no I/O, and counts rounds instead of time,
// so that a pause of the process proves nothing.
#pragma once

#include <algorithm>

namespace pharos::agent {

class AddressCheck {
 public:
  // The rounds of unanswered pings after which the address is unreachable.
  static constexpr int kRoundsMax = 4;

  struct Round {
    bool has_received = false;      // Any gossip, since the last round.
    int servers = 0;                // In the pool, including failed ones.
    int confirmations = 0;          // Those of them that have reached this address at some time.
    bool has_server = false;        // The agent follows one now, so its network is up.
    bool has_third_member = false;  // Otherwise the fault may as well be the server's.
    bool has_other_key = false;     // Which would explain the silence.
  };

  // Returns whether members are to be pinged in this round.
  bool Next(const Round& round) {
    // If only a minority has reached it, those servers may have stopped. A majority would take the
    // leader with it.
    const bool was_confirmed = 2 * round.confirmations > round.servers;
    const bool is_explained = round.has_received || round.has_other_key;
    const bool can_tell =
        is_unreachable() || (was_confirmed && round.has_server && round.has_third_member);
    silent_rounds_ = is_explained || !can_tell ? 0 : std::min(silent_rounds_, kRoundsMax) + 1;
    return silent_rounds_ > 0;
  }
  // If only UDP is blocked, the pool may count this node as failed, and then no longer probes it
  // over TCP. One exchange of state tells the node so, and the next refutes it. A single silent
  // round is common where probes arrive only over TCP.
  bool should_exchange_state() const { return silent_rounds_ > 1 && !is_unreachable(); }
  bool is_unreachable() const { return silent_rounds_ > kRoundsMax; }

 private:
  int silent_rounds_ = 0;
};

}  // namespace pharos::agent
