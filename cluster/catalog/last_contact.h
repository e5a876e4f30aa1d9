// When a leader last confirmed a server's catalog, kept across restarts in one file: its
// modification time is that time, and its content is the log position at the last orderly stop. One
// thread.
#pragma once

#include <cstdint>
#include <string>
#include <utility>

#include "base/clock.h"

namespace pharos::cluster {

class LastContact {
 public:
  struct LogPosition {
    uint64_t applied = 0;
    uint64_t last = 0;
  };

  // With an empty path, nothing is stored.
  LastContact(std::string path, const Clock& clock) : path_(std::move(path)), clock_(clock) {}

  // Reads the stored time. The catalog was also current at `last_change`, which is all that earlier
  // versions record.
  MonotonicTime Load(absl::Time last_change) const;
  // Failures are not returned: the catalog then counts as older at the next start.
  void Store(MonotonicTime time);
  // The same, at most every 10 seconds.
  void StoreIfDue(MonotonicTime time);
  void StoreStop(MonotonicTime time, LogPosition position);
  // Whether the server has all that it had when it stopped.
  bool IsComplete(LogPosition position) const;

 private:
  const std::string path_;
  const Clock& clock_;
  MonotonicTime stored_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
