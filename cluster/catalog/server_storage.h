// A server's disk, and what the server is because of it: its Raft ID, its cluster, and whether it
// takes part in Raft. Carries out the transitions that CatalogSource decides
// (docs/decisions/0050-a-server-that-cannot-store.md). On the raft thread, except where noted.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/clock.h"
#include "cluster/catalog/catalog_source.h"
#include "cluster/catalog/raft_transport.h"
#include "cluster/members/membership.h"
#include "cluster/raft/storage/file_disk.h"

namespace pharos::cluster {

class ServerStorage {
 public:
  // `on_started` follows each start of the engine, with whether the log lacks nothing that was
  // stored.
  ServerStorage(const ServerCatalogOptions& options, const Clock& clock,
                std::function<void(bool is_complete)> on_started)
      : options_(options), clock_(clock), on_started_(std::move(on_started)) {}

  // Both on the thread that starts and stops the server. A disk that fails is no error.
  absl::StatusOr<StoredServer> Open(Loop& loop);
  void Close();

  // Without a Raft ID, it is an observer.
  peer::v1::Server MakeSelf(uint64_t raft_id) const;
  // Without `leaderless`.
  Membership::Host MakeMembershipHost();
  // Before all that follows, and before other servers can call. All three are borrowed.
  void Attach(RaftNode& node, RaftTransport& transport, Membership& membership,
              const StoredServer& stored);
  // Starts the engine if it is known how, or else as far as a disk with a fault allows.
  void StartFrom(const StoredServer& stored);
  void Tick();
  // The log is not opened again.
  void Stop() { is_stopping_ = true; }

  absl::Status AdoptCluster(const std::string& cluster_id);
  // DataLoss if the log is of another cluster than its directory.
  absl::Status OnClusterId(const std::string& cluster_id);
  void OnDiverged(uint64_t index);

  RaftDisk& disk() { return *disk_; }
  bool has_files() const { return files_ != nullptr; }
  // For other servers that may join. Otherwise a server without files keeps no entries.
  bool keeps_log_in_memory() const {
    return !has_files() && !options_.alone && !options_.listen.empty();
  }
  uint64_t disk_bytes() const { return has_files() ? files_->total_bytes() : UINT64_MAX; }
  bool has_started() const { return engine_started_; }  // Also if the engine has stopped since.
  bool has_catalog() const { return node_->state_machine().last_index() > 1; }

 private:
  void StartEngine(bool bootstrap);
  void OnReopened(const StoredServer& stored);
  void ResetNode(const peer::v1::Server& self, const StoredServer& stored);
  // Leaves Raft, and follows the leader of that cluster in memory.
  void Observe(CatalogSource::Exclusion exclusion, const std::string& cluster_id,
               const std::string& why);
  // A server in memory becomes a new, empty member of that cluster.
  void MergeInto(const std::string& cluster_id);
  void FinishMerge();
  void FinishRecoveryInMemory();
  void SetClusterId(const std::string& cluster_id);

  const ServerCatalogOptions& options_;
  const Clock& clock_;
  const std::function<void(bool)> on_started_;
  const WallTime started_ = clock_.Now();
  RaftNode* node_ = nullptr;
  RaftTransport* transport_ = nullptr;
  Membership* membership_ = nullptr;
  LogState memory_;  // The content of a disk in memory.
  std::unique_ptr<RaftDisk> disk_;
  FileDisk* files_ = nullptr;  // The same; null: in memory.
  CatalogSource source_;
  std::string cluster_id_;  // Empty: of none yet.
  std::string to_observe_;  // The ID of a cluster, until the engine has let go of the log.
  uint32_t stored_peak_size_ = 0;
  bool engine_started_ = false, is_disk_open_ = false, is_stopping_ = false;
  bool is_recovering_ = false;  // In memory, until the engine has let go of the log.
};

}  // namespace pharos::cluster
