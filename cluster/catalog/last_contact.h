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

  // The infinite past if there never was a contact.
  MonotonicTime time() const { return time_; }
  void Set(MonotonicTime time) { time_ = time; }

  // Reads the stored time. The catalog was also current at `last_change`, which is all that earlier
  // versions record.
  void Load(absl::Time last_change);
  // Failures are not returned: the catalog then counts as older at the next start.
  void Store() const;
  void StoreStop(LogPosition position) const;
  // If so, the server has all that it had when it stopped.
  bool StoppedAt(LogPosition position) const;

 private:
  const std::string path_;
  const Clock& clock_;
  MonotonicTime time_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::cluster
