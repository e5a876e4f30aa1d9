// The flow of `pharos sync kubernetes`: wait for complete lists, win the election, and write.
#pragma once

#include <functional>
#include <optional>
#include <stop_token>
#include <string>

#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "cli/client/api_client.h"
#include "cli/sync/catalog_writer.h"
#include "cli/sync/election.h"
#include "cli/sync/mirror.h"
#include "cli/sync/waiting.h"

namespace pharos::agent::k8s {

struct SyncOptions {
  std::string kubeconfig, node, cluster_id;
  absl::Duration reconcile_interval;
  bool has_strict_readiness = false;
  MappingOptions mapping;
  // Called for each election, so that a token file can change.
  std::function<absl::StatusOr<ApiOptions>()> read_api_options;
};

class Syncer {
 public:
  explicit Syncer(SyncOptions options);

  // Retries until it is stopped. Fails only if the node belongs to an agent or another sync.
  absl::Status Run(const std::stop_token& stop);

  // From any thread.
  absl::Status Health() const;
  std::string Problems() const;  // Lines on what is not synced, which Health() tolerates.
  std::string Metrics() const;   // In Prometheus's text format.

 private:
  struct Progress {
    absl::Status status = absl::UnavailableError("starting");
    bool is_writer = false;
    size_t instances = 0, failed_services = 0;
    std::string first_failure{};
    CatalogWriter::Counters counters;
  };

  absl::Status RunElection(const std::stop_token& stop);
  absl::Status Lead(const ApiClient& client, const std::stop_token& stop);
  // Checks that the node is this sync's, and says so there unless another process has the lock.
  absl::Status Claim(const ApiClient& client);
  absl::StatusOr<Overlap> ReadOverlap(const ApiClient& client);
  // `writer` is null on a standby.
  void Report(absl::Status status, const CatalogWriter* writer = nullptr);
  Progress progress() const;

  const SyncOptions options_;
  Mirror mirror_;
  Election election_;
  std::optional<Claimant> claimant_;
  std::optional<Overlap> overlap_;  // Kept while it stands by, as the writer may fall behind.
  Backoff backoff_;
  bool has_fresh_lists_ = true;
  CatalogWriter::Counters counters_;
  mutable Mutex mutex_;
  Progress progress_ ABSL_GUARDED_BY(mutex_);
};

// Deregisters the sync's instances, and the node unless it has others. Returns their number. Waits
// up to a minute for running syncs to stop. AlreadyExists if the node belongs to another sync.
absl::StatusOr<uint64_t> Purge(const ApiClient& client, const SyncOptions& options);

}  // namespace pharos::agent::k8s
