// What a server keeps in `data_dir`/raft: who it is, of which cluster, and where its log is.
//
//   LOCK          held while a process uses the directory
//   server.json   {"format": 2, "raft_id": "…", "cluster_id": "…", "node_id": "…", "peak_size":
//   "…",
//                 "pending": "recover" or "discard", if the next start has that to do}
//   known-servers.json  the servers it knew last, so that it finds them again
//   peers.json    written by an operator, to start a recovery
//   copies/       of server.json and known-servers.json (base/storage/data_file.h)
//   last_contact  the log position at the last orderly stop; the file's time is when a leader last
//                 confirmed the catalog
//   reserve       disk space that is given up when the disk is full
//   log/          the log: cluster/raft/storage/log_database.h, or in format 1
//   cluster/raft/storage/log_segment.h log.old/      the log as it was before it was last migrated,
//   repaired, recovered or discarded
#pragma once

#include <cstdint>
#include <functional>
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

// What to do when nothing in `data_dir`/raft can be used any more.
std::string HowToStartOver(const std::string& data_dir);

class DataDirectory {
 public:
  // Opens, or makes, `data_dir`/raft. FailedPrecondition when another process has it, when it is of
  // another program or of a newer version; DataLoss when it is damaged. Each message says the way
  // out.
  static absl::StatusOr<std::unique_ptr<DataDirectory>> Open(const std::string& data_dir,
                                                             const std::string& node_id);
  // Writes nothing, and is only good for reading. NotFound if no server has used the directory.
  static absl::StatusOr<std::unique_ptr<DataDirectory>> OpenReadOnly(const std::string& data_dir,
                                                                     const std::string& node_id);
  ~DataDirectory();
  DataDirectory(const DataDirectory&) = delete;
  DataDirectory& operator=(const DataDirectory&) = delete;

  uint64_t raft_id() const { return raft_id_; }
  const std::string& cluster_id() const { return cluster_id_; }
  std::string log_path() const { return path_ + "/log"; }
  std::string old_log_path() const { return path_ + "/log.old"; }
  static std::string LastContactPath(const std::string& data_dir) {
    return data_dir + "/raft/last_contact";
  }
  const std::string& path() const { return path_; }
  const std::string& data_dir() const { return data_dir_; }

  // False for a new directory, and for one of a version before 0.3.0.
  bool has_database() const { return format_ == kFormat; }
  // Has `create` write a database into an empty directory, and makes that the log, atomically.
  absl::Status ReplaceLog(const std::function<absl::Status(const std::string&)>& create);
  // Makes this a new server of the same cluster.
  absl::Status RenewRaftId();

  // Keeps the cluster's id for good. FailedPrecondition when there is another.
  absl::Status SetClusterId(const std::string& cluster_id);
  // A log of format 1 reached this index once; if it ends before, something of it is gone.
  uint64_t reached_index() const { return reached_index_; }
  // As in MembershipPlanner.
  uint32_t peak_size() const { return peak_size_; }
  absl::Status SetPeakSize(uint32_t size);
  // Gives the cluster a new ID. The log is rewritten at the next start
  // (cluster/raft/storage/recover.h). FailedPrecondition if there is nothing to recover.
  absl::Status BeginRecovery(absl::Time now);
  bool is_recovering() const { return pending_ == kRecover; }
  // The next start moves the log aside, and makes this a new server of the same cluster.
  absl::Status DiscardLogAtNextOpen() { return SetPending(kDiscard); }
  bool is_discarding() const { return pending_ == kDiscard; }
  absl::Status ClearPending() { return SetPending(""); }
  // Those kept last; none when there are none, or they cannot be read.
  std::vector<peer::v1::Server> LoadPeers() const;
  absl::Status SavePeers(const std::vector<peer::v1::Server>& peers);

 private:
  static constexpr char kRecover[] = "recover", kDiscard[] = "discard";

  static constexpr int64_t kFormat = 2;

  DataDirectory(const std::string& data_dir, std::string node_id)
      : data_dir_(data_dir), path_(data_dir + "/raft"), node_id_(std::move(node_id)) {}
  absl::Status Lock();
  absl::Status Load();
  absl::Status Save() const;
  absl::Status SetPending(std::string pending);
  absl::Status FinishReplacingLog();
  absl::Status ReadConsulPeersFile();

  const std::string data_dir_;
  const std::string path_;
  const std::string node_id_;
  int lock_ = -1;
  int64_t format_ = 1;
  uint64_t raft_id_ = 0;
  std::string cluster_id_;
  uint64_t reached_index_ = 0;
  uint32_t peak_size_ = 0;
  std::string pending_;
};

}  // namespace pharos::cluster
