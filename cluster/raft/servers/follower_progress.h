// What a leader knows about each other server: when it answered, how much of the log it has, and
// for how long it has been healthy. It does no I/O and reads no clock. It is for one term.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/times.h"
#include "cluster/raft/servers/autopilot.h"

namespace pharos::cluster {

class FollowerProgress {
 public:
  // Starts anew for a server, as if it had just answered.
  void Reset(uint64_t id, MonotonicTime now) { followers_[id] = {.heard = now}; }
  void OnHeard(uint64_t id, MonotonicTime now) { followers_[id].heard = now; }
  // `last_index` is the end of its log, if it has said that.
  void OnLog(uint64_t id, std::optional<uint64_t> last_index, uint64_t term);
  // Whether the server denies entries that it has acknowledged. Returns true each time that has
  // gone on for longer than a reordering of messages explains.
  bool OnDenial(uint64_t id, bool denies, MonotonicTime now);
  void OnDiskFault(uint64_t id, const std::string& fault) { followers_[id].disk_fault = fault; }
  void OnStopping(uint64_t id, bool is_stopping) { followers_[id].is_stopping = is_stopping; }
  void OnHealth(uint64_t id, bool is_healthy, MonotonicTime now);
  // To be called regularly.
  void OnCommit(uint64_t commit_index, MonotonicTime now);

  // Fills in the times and the log position of `server.id`, which has acknowledged `match_index`.
  void Describe(uint64_t match_index, MonotonicTime now, AutopilotServer& server) const;

 private:
  struct Follower {
    MonotonicTime heard = MonotonicTime::InfinitePast();
    uint64_t last_index = 0, term = 0;
    std::optional<MonotonicTime> denies_since = {}, healthy_since = {};
    std::string disk_fault = {};
    bool is_stopping = false;
  };

  std::map<uint64_t, Follower> followers_;
  std::map<uint64_t, MonotonicTime> committed_;  // When the commit index reached a value.
};

}  // namespace pharos::cluster
