// What a server keeps in `data_dir`/raft beside libraft's own files: who it is, of which cluster,
// and in which form; and a lock, as libraft takes none and two processes would ruin the log.
//
//   LOCK          held while a process uses the directory
//   server.json   {"format": 1, "raft_id": "…", "cluster_id": "…", "node_id": "…",
//                 "reached_index": "…", "peak_size": "…", "pending": "recover" or "discard", if the
//                 next start has that to do}
//   peers.json    the servers it knew last, so that it finds them again
//   last_contact  the log position at the last orderly stop; the file's time is when a leader last
//                 confirmed the catalog
//   log/          libraft's log, metadata and snapshots
//   log.diverged/ the last log that was discarded because it differed from the other servers'
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Random, and never 0. It has 63 bits, as some programs show it as a signed number.
uint64_t NewRaftId();

class DataDirectory {
 public:
  // Opens, or makes, `data_dir`/raft. FailedPrecondition when another process has it, when it is of
  // another program or of a newer version; DataLoss when it is damaged. Each message says the way
  // out.
  static absl::StatusOr<std::unique_ptr<DataDirectory>> Open(const std::string& data_dir,
                                                             const std::string& node_id);
  ~DataDirectory();
  DataDirectory(const DataDirectory&) = delete;
  DataDirectory& operator=(const DataDirectory&) = delete;

  uint64_t raft_id() const { return raft_id_; }
  const std::string& cluster_id() const { return cluster_id_; }
  std::string log_path() const { return path_ + "/log"; }
  std::string last_contact_path() const { return path_ + "/last_contact"; }
  const std::string& path() const { return path_; }

  // Keeps the cluster's id for good. FailedPrecondition when there is another.
  absl::Status SetClusterId(const std::string& cluster_id);
  // The log reached this index once; if it ends before, something of it is gone.
  uint64_t reached_index() const { return reached_index_; }
  absl::Status SetReachedIndex(uint64_t index);
  // As in MembershipPlanner.
  uint32_t peak_size() const { return peak_size_; }
  absl::Status SetPeakSize(uint32_t size);
  // Gives the cluster a new ID. The log is rewritten at the next start (cluster/raft/recover.h).
  // FailedPrecondition if there is nothing to recover.
  absl::Status BeginRecovery(absl::Time now);
  bool is_recovering() const { return pending_ == kRecover; }
  absl::Status EndRecovery() { return SetPending(""); }
  // The next Open moves the log aside, and makes this a new server of the same cluster.
  absl::Status DiscardLogAtNextOpen() { return SetPending(kDiscard); }
  // Those kept last; none when there are none, or they cannot be read.
  std::vector<peer::v1::Server> LoadPeers() const;
  absl::Status SavePeers(const std::vector<peer::v1::Server>& peers);

 private:
  static constexpr char kRecover[] = "recover", kDiscard[] = "discard";

  DataDirectory(std::string path, std::string node_id)
      : path_(std::move(path)), node_id_(std::move(node_id)) {}
  absl::Status Lock();
  absl::Status Load();
  absl::Status Save() const;
  absl::Status SetPending(std::string pending);
  absl::Status DiscardLog();
  absl::Status ReadConsulPeersFile();

  const std::string path_;
  const std::string node_id_;
  int lock_ = -1;
  uint64_t raft_id_ = 0;
  std::string cluster_id_;
  uint64_t reached_index_ = 0;
  uint32_t peak_size_ = 0;
  std::string pending_;
};

}  // namespace pharos::cluster
