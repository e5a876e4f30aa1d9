// Elects one writer for a node, with a lock whose session belongs to that node. One thread.
#pragma once

#include <string>
#include <thread>

#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "cli/client/api_client.h"

namespace pharos::agent::k8s {

class Election {
 public:
  explicit Election(std::string node) : node_(std::move(node)) {}

  // Resigns, creates a session and renews it from then on. The node must exist.
  absl::Status Enter(const ApiClient& client);
  // Whether it has the lock now. If the last call lost, first waits for a change or a few seconds.
  absl::StatusOr<bool> TryToWin(const ApiClient& client);
  // Destroys the session, if there is one. Can be repeated after an error.
  absl::Status Resign(const ApiClient& client);

  // Whether another process has the lock.
  absl::StatusOr<bool> IsTaken(const ApiClient& client) const;
  // Whether another process has the lock or is standing by for it.
  absl::StatusOr<bool> HasRivals(const ApiClient& client) const;

  // Of the last renewal; Aborted if the session has ended. From any thread.
  absl::Status status() const;
  // An operation that makes a transaction fail unless this process has the lock.
  std::string Fence() const;

 private:
  std::string prefix() const { return "pharos/sync/" + node_ + "/"; }
  void SetStatus(absl::Status status);

  const std::string node_;
  std::string session_;
  uint64_t lock_index_ = 0;
  mutable Mutex mutex_;
  absl::Status status_ ABSL_GUARDED_BY(mutex_);
  std::jthread renewer_;
};

}  // namespace pharos::agent::k8s
