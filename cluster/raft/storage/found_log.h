// What can be read of a stored log, and whether that is all that the server may have acknowledged.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/raft/engine/raft_disk.h"

namespace pharos::cluster {

struct FoundLog {
  // The longest valid log that the intact parts make.
  LogState state;
  // The most serious damage, starting with the file's path. Empty if there is none.
  std::string damage;
  // False if `state` may lack a vote or entry that was stored.
  bool is_complete = true;
};

// The parts that a reader finds in the files.
class LogParts {
 public:
  // Something that the server may have acknowledged is gone.
  void NoteLoss(std::string what);
  // The entry at `index` is unreadable. That is a loss unless the snapshot includes it.
  void NoteDamage(uint64_t index, const std::string& what);
  // Takes the file as the snapshot if it is intact and no other was taken. An error is not damage.
  // An intact copy at `copy_path` stands in for a file that is damaged or unreadable.
  absl::Status OfferSnapshot(const std::string& path, RaftSnapshot snapshot,
                             const std::string& copy_path = "");
  FoundLog Assemble() &&;

  RaftVote vote;
  std::map<uint64_t, LogEntry> entries;  // By index.

 private:
  std::shared_ptr<const RaftSnapshot> snapshot_;
  std::string loss_;
  std::string snapshot_damage_;
  uint64_t damaged_snapshot_index_ = 0;
  std::map<uint64_t, std::string> damaged_;  // By index.
};

struct SnapshotFile {
  std::string name;  // snapshot-TERM-INDEX-NUMBER
  uint64_t term = 0;
  uint64_t index = 0;
};

// The snapshot files among `names`, the newest first.
std::vector<SnapshotFile> FindSnapshotFiles(const std::vector<std::string>& names);

}  // namespace pharos::cluster
