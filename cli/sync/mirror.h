// Keeps an ObjectStore equal to a Kubernetes cluster, with one thread for each kind of object that
// lists and watches it. Thread-safe.
#pragma once

#include <array>
#include <atomic>
#include <condition_variable>
#include <functional>
#include <set>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/mutex.h"
#include "cli/sync/mapping.h"
#include "cli/sync/object_store.h"

namespace pharos::agent::k8s {

class Mirror {
 public:
  // `kubeconfig` is as for net::FindKubernetesServer.
  Mirror(std::string kubeconfig, MappingOptions options);

  struct State {
    absl::Status status;       // Why it is not current.
    absl::Duration stale_for;  // Zero if it is current.
    std::string cluster_id;    // The first UID seen of the Service default/kubernetes, if any.
    size_t bytes = 0;
    uint64_t lists = 0, events = 0, resumed_watches = 0;
  };
  State state() const;

  // Stops being current until everything has been listed again.
  void Refresh();
  // Returns whether it is current.
  bool AwaitCurrent(const std::stop_token& stop, absl::Duration timeout);
  // As ObjectStore::TakeChanged, once there is a change.
  std::set<std::string> AwaitChanges(const std::stop_token& stop, absl::Duration timeout);
  // Starts recording changes, and returns the keys of all Services.
  std::set<std::string> TrackChanges();
  void IgnoreChanges();
  absl::StatusOr<Registration> Map(const std::string& key) const;

 private:
  using Wanted = std::function<bool()>;
  struct Feed {
    absl::Status status;
    absl::Duration stale_since;
    bool is_pending = false;  // The first list has neither succeeded nor failed.
  };

  void Follow(Kind kind, const std::stop_token& stop);
  // Returns the version to watch from.
  absl::StatusOr<std::string> List(Kind kind, const Wanted& wanted);
  // OK if the server has ended the watch, and it can be resumed from `version`.
  absl::Status Watch(Kind kind, const Wanted& wanted, std::string& version);
  absl::Status Apply(WatchEvent event);
  void NoteChange() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetStatus(Kind kind, const absl::Status& status) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  State CurrentState() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string kubeconfig_;
  const MappingOptions options_;
  std::vector<Kind> kinds_ = {Kind::kService, Kind::kSlice, Kind::kNode};
  std::atomic<uint64_t> refreshes_ = 0;  // Written under the mutex.
  mutable Mutex mutex_;
  std::condition_variable_any changed_;
  ObjectStore store_ ABSL_GUARDED_BY(mutex_);
  std::array<Feed, kKindCount> feeds_ ABSL_GUARDED_BY(mutex_);
  State totals_ ABSL_GUARDED_BY(mutex_);
  bool tracks_changes_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::jthread> threads_;
};

}  // namespace pharos::agent::k8s
