// Decides where a server's catalog comes from when its log fails it, and when the log is tried
// again (docs/decisions/0050-a-server-that-cannot-store.md). The catalog itself always stays. It
// does no I/O and reads no clock.
#pragma once

#include <cstdint>
#include <optional>

#include "base/times.h"

namespace pharos::cluster {

class CatalogSource {
 public:
  enum class State : uint8_t {
    kStoring,    // Its log. It votes and may lead.
    kFollowing,  // Another server that leads (cluster/raft/commit_feed.h).
    kAlone,      // Its memory.
  };
  // Why it stays out of Raft although its disk may work.
  enum class Exclusion : uint8_t {
    kNone,
    kSuperseded,  // A recovery has left it out.
    kUnknownIdentity,
    kSharedIdentity,  // Another server has its Raft ID.
  };
  struct Input {
    bool is_storing = true;
    bool is_unloaded = false;  // The engine has stopped, and has let go of the log.
    bool is_led_by_other = false;
    bool has_catalog = false;
    bool is_state_trusted = true;  // After a divergence: it has the leader's.
  };
  // The log is to be opened.
  struct Reopen {
    bool may_create = false;
    bool discards_log = false;
  };

  // To be called regularly. A Reopen must be followed by OnOpened.
  std::optional<Reopen> Next(const Input& input, MonotonicTime now);
  // Whether or not that worked.
  void OnOpened() { is_opening_ = false; }
  // The log is kept until the leader's state is here, and is used again if no leader appears.
  void OnDiverged(MonotonicTime now);
  void Exclude(Exclusion why) { exclusion_ = why; }

  State state() const { return state_; }
  Exclusion exclusion() const { return exclusion_; }
  bool is_diverged() const { return is_diverged_; }
  // It is diverged again soon after a repair, and only follows the leader.
  bool is_diverged_again() const { return is_diverged_ && !may_repair_; }

 private:
  std::optional<Reopen> NextRepair(const Input& input, MonotonicTime now);

  State state_ = State::kStoring;
  Exclusion exclusion_ = Exclusion::kNone;
  bool is_opening_ = false;
  bool is_diverged_ = false, may_repair_ = false;
  std::optional<MonotonicTime> reopen_at_;
  absl::Duration pause_;
  MonotonicTime reopened_at_ = MonotonicTime::InfinitePast();
  MonotonicTime repaired_at_ = MonotonicTime::InfinitePast();
  MonotonicTime led_at_;  // While it is diverged.
};

}  // namespace pharos::cluster
