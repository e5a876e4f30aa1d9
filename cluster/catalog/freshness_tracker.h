// How current the catalog of a server or a client agent is. It reads no clock. On the catalog's
// thread; any thread may read shared().
#pragma once

#include <string_view>

#include "base/times.h"
#include "registry/snapshot/freshness.h"

namespace pharos::cluster {

class FreshnessTracker {
 public:
  // `component` is for the log, and is borrowed.
  FreshnessTracker(std::string_view component, absl::Duration max_stale)
      : component_(component), max_stale_(max_stale) {}

  // The stored catalog was current at that time. Unless it has all that the agent had when it
  // stopped, it denies no name.
  void OnLoaded(MonotonicTime current_at, bool is_complete, MonotonicTime now);
  // The catalog has all that the leader had at that time. Returns whether it was not fresh before.
  bool OnCurrent(MonotonicTime current_at);
  // To be called regularly otherwise. `expects_newer`: there is a leader to catch up with.
  void OnBehind(bool expects_newer, MonotonicTime now);

  registry::SharedFreshness& shared() { return shared_; }
  const registry::SharedFreshness& shared() const { return shared_; }
  bool is_fresh() const { return shared_.load() == registry::Freshness::kFresh; }
  // The infinite past if there is no catalog.
  MonotonicTime current_at() const { return current_at_; }
  bool has_catalog() const { return current_at_ != MonotonicTime::InfinitePast(); }

 private:
  const std::string_view component_;
  const absl::Duration max_stale_;
  MonotonicTime current_at_ = MonotonicTime::InfinitePast();
  MonotonicTime denies_from_ = MonotonicTime::InfinitePast();
  bool has_warned_ = false;
  registry::SharedFreshness shared_{registry::Freshness::kAbsent};
};

}  // namespace pharos::cluster
