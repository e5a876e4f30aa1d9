// Keeps a PartFeed at the newest snapshot of a server's own catalog, for on-demand agents and other
// datacenters. The catalog's thread does none of that work.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <utility>

#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "base/threads/published.h"
#include "cluster/parts/part_feed.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

// Any thread.
class LocalParts {
 public:
  // `published` is borrowed until Stop.
  LocalParts(const Published<registry::Snapshot>& published,
             PartFeed::ResolveViewer resolve_viewer);
  ~LocalParts() { Stop(); }
  // Readers get nothing more.
  void Stop();

  // Ask after a publication, and after the next two calls.
  bool NeedsWake() { return is_pinned_.fetch_or(0) != 0; }
  // After a change of the default policy.
  void UpdateViewers() { feed_->UpdateViewers(); }
  // The server last heard from a leader at this time (NowMs), and its catalog is stale; 0: it is
  // fresh again.
  void SetStaleSince(uint64_t since_ms);
  // Finds what has changed, and wakes its readers.
  void Wake();
  // InvalidArgument for a topic that is no part.
  absl::StatusOr<std::unique_ptr<PartReader>> Open(const registry::Topic& topic,
                                                   std::shared_ptr<PartAudience> audience,
                                                   uint64_t id);

 private:
  void Advance(bool is_needed) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Published<registry::Snapshot>& published_;
  const std::shared_ptr<PartFeed> feed_;
  // Both sides use read-modify-write operations, so either the pin is of the new snapshot, or the
  // publisher sees the flag.
  std::atomic<int> is_pinned_{0};
  Mutex mutex_;
  Published<registry::Snapshot>::Pin pin_ ABSL_GUARDED_BY(mutex_);
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace pharos::cluster
