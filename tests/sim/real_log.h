// A simulated server's log in real files, on a SQLite VFS whose writes fail on demand. The
// simulated disk says what must be in it.
#pragma once

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "cluster/raft/storage/log_database.h"

namespace pharos::sim {

class RealLog {
 public:
  // SQLite's writes succeed so many times, and then fail with `error`. 0 is no error.
  struct Fault {
    int error = 0;
    int good_writes = 0;
  };

  RealLog();
  ~RealLog();
  RealLog(const RealLog&) = delete;
  RealLog& operator=(const RealLog&) = delete;

  // Makes new files.
  void Replace(const cluster::LogState& content);
  // Internal if the files differ from `content`.
  absl::Status Open(const cluster::LogState& content, Fault fault);
  absl::Status Write(const cluster::LogState& state, Fault fault);
  // Without the checkpoint of an orderly stop.
  void Close();

 private:
  const std::string directory_;
  std::unique_ptr<cluster::LogDatabase> database_;
  // The same snapshot, in memory and in a file.
  std::shared_ptr<const cluster::RaftSnapshot> simulated_, stored_;
};

}  // namespace pharos::sim
