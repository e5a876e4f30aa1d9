// Limits the bytes of log entries that a leader has in flight to each follower. libraft counts only
// entries, so a follower that catches up would get hundreds of megabytes in one message.
#pragma once

#include <cstdint>
#include <map>

#include "cluster/raft/engine/raft_log.h"

namespace pharos::cluster {

class SendWindow {
 public:
  // With more than this in flight, a heartbeat must not wait behind the entries.
  static constexpr uint64_t kBusyBytes = uint64_t{128} << 10;

  // An AppendEntries message that libraft wants to send.
  struct Append {
    uint64_t to = 0;
    uint64_t previous_index = 0;
    uint64_t count = 0;
    uint64_t match_index = 0;
    // The leader repeats this message with each heartbeat until it is acknowledged.
    bool probes = false;
  };

  // `log` is borrowed. A single entry larger than `bytes_max` is sent alone.
  SendWindow(const RaftLog& log, uint64_t bytes_max) : log_(log), bytes_max_(bytes_max) {}

  // How many of the message's entries are sent now.
  uint64_t Admit(const Append& append, uint64_t now_ms);
  // Whether to send a heartbeat past the entries in flight. True at most once in `interval_ms`.
  bool TakeHeartbeat(const Append& append, uint64_t now_ms, uint64_t interval_ms);

 private:
  struct Follower {
    // The large entries that were last in flight, and when they have arrived even on a slow link.
    uint64_t sent_after = 0, sent_until = 0, arrival_ms = 0;
    uint64_t heartbeat_ms = 0;
  };

  const RaftLog& log_;
  const uint64_t bytes_max_;
  std::map<uint64_t, Follower> followers_;
};

}  // namespace pharos::cluster
