// A server's vote, log and snapshot in a directory (docs/decisions/0041-raft-storage.md).
//
//   log.db, log.db-wal  SQLite. Each row of `entries` has a checksum that includes its index. Row 0
//                       has the vote, the range of the log and the name of the snapshot, and as its
//                       term the commit index
//   snapshot-T-I-N      the image, with its term and index
//   snapshot-T-I-0      a copy of it, on an only server
//   last-write          the number of the last transaction. SQLite takes a damaged end of its
//                       write-ahead log for an interrupted write; this shows that it was none
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/raft/engine/raft_disk.h"
#include "cluster/raft/storage/found_log.h"
#include "cluster/raft/storage/sqlite.h"

namespace pharos::cluster {

class LogDatabase {
 public:
  enum class Data : uint8_t { kLeaveOnDisk, kLoad };

  // In an empty directory. The entries of `state` have their data.
  static absl::Status Create(const std::string& directory, LogState state);

  explicit LogDatabase(std::string directory);
  ~LogDatabase();
  LogDatabase(const LogDatabase&) = delete;
  LogDatabase& operator=(const LogDatabase&) = delete;

  // Opens and verifies all files. Damage is no error; the other methods need a log without any, and
  // kLeaveOnDisk. With kLoad, nothing is written.
  absl::StatusOr<FoundLog> Load(Data data);

  // As in RaftDisk. One thread may read while another writes.
  absl::Status Write(const LogState& state);
  absl::StatusOr<std::shared_ptr<const std::string>> Read(uint64_t index);
  // Makes `last-write` durable. Writes do not wait for that: an older number is harmless.
  void SyncLastWrite();
  const std::string& directory() const { return directory_; }

 private:
  // Row 0.
  struct Head {
    uint64_t write = 0;
    LogState state;  // Without entries.
    std::string snapshot_name;
  };

  absl::Status Connect(Data data);
  absl::Status ReadHead();
  absl::Status ReadEntries(Data data, LogParts& parts);
  absl::Status PrepareForWriting();
  absl::Status OpenLastWrite();
  absl::Status Commit(const LogState& state, const std::string& snapshot_name,
                      uint64_t deleted_before);
  absl::Status DeleteBefore(uint64_t index);
  void DeleteInSteps(uint64_t first, uint64_t end);
  absl::Status Checkpoint();
  void RemoveOtherSnapshots() const;
  std::string PathOf(std::string_view name) const;

  const std::string directory_;
  Sqlite writer_;
  Sqlite reader_;
  Head head_;
  int last_write_file_ = -1;
  uint64_t synced_write_ = 0;
};

}  // namespace pharos::cluster
