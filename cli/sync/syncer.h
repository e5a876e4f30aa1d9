// The flow of `pharos sync kubernetes`: wait for complete lists, win the election, and write.
#pragma once

#include <functional>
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
  MappingOptions mapping;
  // Called for each election, so that a token file can change.
  std::function<absl::StatusOr<ApiOptions>()> read_api_options;
};

class Syncer {
 public:
  explicit Syncer(SyncOptions options);

  // Retries until it is stopped. Fails only if the node belongs to an agent or another cluster.
  absl::Status Run(const std::stop_token& stop);

  // From any thread.
  absl::Status Health() const;
  std::string Metrics() const;  // In Prometheus's text format.

 private:
  struct Progress {
    absl::Status status = absl::UnavailableError("starting");
    bool is_writer = false;
    size_t instances = 0, failed_services = 0;
    CatalogWriter::Counters counters;
  };

  absl::Status RunElection(const std::stop_token& stop);
  absl::Status Lead(const ApiClient& client, const std::stop_token& stop);
  absl::Status Claim(const ApiClient& client) const;
  // `writer` is null on a standby.
  void Report(absl::Status status, const CatalogWriter* writer = nullptr);
  Progress progress() const;

  const SyncOptions options_;
  Mirror mirror_;
  Election election_;
  Backoff backoff_;
  bool has_fresh_lists_ = true;
  CatalogWriter::Counters counters_;
  mutable Mutex mutex_;
  Progress progress_ ABSL_GUARDED_BY(mutex_);
};

// Deregisters the sync's instances, and the node unless it has others. Returns their number. Fails
// if a sync is still running.
absl::StatusOr<uint64_t> Purge(const ApiClient& client, const std::string& node);

}  // namespace pharos::agent::k8s
