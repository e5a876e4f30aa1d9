// How current a server's catalog is. After a start or a lost leader it is behind until a read at
// the leader has confirmed it. On the raft thread, except where noted.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>

#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/last_contact.h"
#include "registry/freshness.h"

namespace pharos::cluster {

class ServerFreshness {
 public:
  // What the Raft node says now.
  struct Standing {
    bool is_leader = false;
    bool is_led = false;       // A leader that can commit was heard from recently.
    bool has_catalog = false;  // Something was applied.
    bool is_storing = true;    // Otherwise the disk has an older catalog, or another one.
  };

  // `path` is LastContact's file; empty: none.
  ServerFreshness(std::string path, const Clock& clock, absl::Duration max_stale)
      : clock_(clock), max_stale_(max_stale), confirmed_(std::move(path), clock) {}

  // What the disk had at the start. `last_change` is the time of that catalog's last change.
  void OnStart(bool has_catalog, LastContact::LogPosition position, absl::Time last_change);
  // After OnStart: the log is damaged. What is left is served, but denies nothing.
  void OnLoss() { had_whole_catalog_ = has_loss_ = true; }
  void OnStop(LastContact::LogPosition position) const;
  // Returns true if it was behind until now.
  bool OnConfirmed();
  // To be called regularly with the time since the catalog was current.
  void OnSilence(absl::Duration silence, Standing standing);
  // While it is not fresh, after each event.
  void OnBehind(Standing standing);
  void OnLeaderKnown() { stored_age_ms_ = 0; }

  // The following from any thread.
  const registry::SharedFreshness& freshness() const { return freshness_; }
  Knowledge knowledge() const;
  // The age that the stored catalog had at the start; zero once a leader is known.
  absl::Duration stored_age() const { return absl::Milliseconds(stored_age_ms_.load()); }

 private:
  registry::Freshness Judge(Standing standing) const;

  const Clock& clock_;
  const absl::Duration max_stale_;
  LastContact confirmed_;
  MonotonicTime started_, stored_at_;  // The second: when `confirmed_` was last stored.
  bool has_loss_ = false;
  bool had_catalog_ = false;                     // At the start, however old.
  std::atomic<bool> had_whole_catalog_ = false;  // All that it had when it stopped.
  std::atomic<bool> was_confirmed_ = false;      // At any time since the start.
  std::atomic<int64_t> stored_age_ms_ = 0;
  registry::SharedFreshness freshness_{registry::Freshness::kAbsent};
};

}  // namespace pharos::cluster
