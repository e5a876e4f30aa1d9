// Keeps an ObjectStore equal to a Kubernetes cluster, with one thread for each kind of object and
// allowed namespace that lists and watches it. Thread-safe.
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <map>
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
#include "net/http/http_request.h"

namespace pharos::agent::k8s {

// The UID of the Service default/kubernetes. Empty if there is none, or it may not be listed.
absl::StatusOr<std::string> ReadClusterUid(net::HttpRequest server,
                                           const std::function<bool()>& wanted);

class Mirror {
 public:
  // `kubeconfig` is as for net::FindKubernetesServer.
  Mirror(std::string kubeconfig, MappingOptions options);
  ~Mirror();

  struct State {
    absl::Status status;       // Why it is not current.
    absl::Duration stale_for;  // Zero if it is current.
    // Why, by namespace. These do not count against `status`, unless no other is left.
    std::map<std::string, std::string> forbidden;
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
  // What one thread follows. `space` is empty for the whole cluster.
  struct Feed {
    Kind kind;
    std::string space;
    auto operator<=>(const Feed&) const = default;
  };
  struct Fault {
    absl::Status status;
    absl::Duration since;
    bool is_pending = false;  // The first list has neither succeeded nor failed.
  };

  void Follow(const Feed& feed, const std::stop_token& stop);
  // Returns the version to watch from.
  absl::StatusOr<std::string> List(const Feed& feed, const Wanted& wanted);
  // OK if the server has ended the watch, and it can be resumed from `version`.
  absl::Status Watch(const Feed& feed, const Wanted& wanted, std::string& version);
  absl::Status Apply(WatchEvent event);
  void NoteChange() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetStatus(const Feed& feed, const absl::Status& status)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  State CurrentState() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string kubeconfig_;
  const MappingOptions options_;
  std::vector<Feed> feeds_ = {{Kind::kNode, ""}};
  size_t space_count_ = 0;
  std::atomic<uint64_t> refreshes_ = 0;  // Written under the mutex.
  mutable Mutex mutex_;
  std::condition_variable_any changed_;
  ObjectStore store_ ABSL_GUARDED_BY(mutex_);
  std::map<Feed, Fault> faults_ ABSL_GUARDED_BY(mutex_);
  State totals_ ABSL_GUARDED_BY(mutex_);
  bool tracks_changes_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<std::jthread> threads_;
};

}  // namespace pharos::agent::k8s
