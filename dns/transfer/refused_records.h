// The records that a zone_update primary has refused, and when to try each again. A primary usually
// objects to a name (check-names, a key's policy, a limit), so all additions to such a name wait
// here too, where they cannot delay other names or make their updates fail.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "base/containers/deadline_queue.h"
#include "dns/transfer/update_markers.h"

namespace pharos::dns {

class RefusedRecords {
 public:
  // Each name gets one retry after this time, which doubles with each refusal.
  static constexpr absl::Duration kBackoff = absl::Seconds(5);
  static constexpr absl::Duration kBackoffMax = absl::Minutes(5);

  bool HasName(const std::string& labels) const { return names_.contains(labels); }
  bool WasRefused(const MarkedRecord& record) const;
  // How many records were refused and are still to be written.
  size_t size() const { return size_; }

  // For a record of a name that HasName. It is tried soon, but in an update of its own.
  void Postpone(const MarkedRecord& record);
  void OnRefused(const MarkedRecord& record, MonotonicTime now);
  void OnAdded(const MarkedRecord& record, MonotonicTime now);
  void OnRemoved(const MarkedRecord& record, MonotonicTime now);
  // The record no longer needs to be written.
  void Erase(const MarkedRecord& record);

  // The record to try now; nullopt if none is due.
  std::optional<MarkedRecord> Next(MonotonicTime now) const;
  MonotonicTime next_due() const { return schedule_.next_deadline(); }

 private:
  struct Records {
    std::set<MarkedRecord> untried, refused;
    MarkedRecord last_refused;  // Retries take turns, starting after this one.
    MonotonicTime last_tried = MonotonicTime::InfinitePast();
    absl::Duration backoff = absl::ZeroDuration();

    MonotonicTime due() const { return untried.empty() ? last_tried + backoff : last_tried; }
  };

  // Calls change(Records&), and updates all that depends on it.
  template <typename Change>
  void Update(const std::string& labels, Change change);

  std::map<std::string, Records> names_;
  DeadlineQueue<std::string> schedule_;
  size_t size_ = 0;
};

}  // namespace pharos::dns
