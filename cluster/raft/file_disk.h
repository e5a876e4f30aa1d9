// The Raft disk of a server: writes to a LogDatabase on a thread of its own, and watches the free
// space.
#pragma once

#include <atomic>
#include <memory>
#include <string>

#include "base/loop.h"
#include "cluster/raft/log_database.h"
#include "cluster/raft/raft_disk.h"

namespace pharos::cluster {

class FileDisk : public RaftDisk {
 public:
  // `state` is what `database` has loaded. Callbacks run on `engine_loop`, which outlives the last
  // write. The file at `reserve_path` holds space that is given up when the disk is full.
  FileDisk(std::unique_ptr<LogDatabase> database, LogState state, std::string reserve_path,
           Loop& engine_loop);
  ~FileDisk() override;

  LogState Load() override { return std::move(loaded_); }
  void Write(LogState state, WriteDone done) override;
  absl::StatusOr<std::shared_ptr<const std::string>> Read(uint64_t index) override {
    return database_->Read(index);
  }
  std::string directory() const override { return database_->directory(); }
  uint16_t free_kilobytes() const override {
    return free_kilobytes_.load(std::memory_order_relaxed);
  }
  uint64_t NowMs() const override;

 private:
  // On the writing thread.
  absl::Status WriteNow(const LogState& state);
  void MeasureFreeSpace();

  const std::unique_ptr<LogDatabase> database_;
  LogState loaded_;
  const std::string reserve_path_;
  Loop& engine_loop_;
  absl::Status full_;  // Why the last write failed, if the disk was full.
  std::atomic<uint16_t> free_kilobytes_{0};
  std::unique_ptr<LoopTimer> timer_;
  Loop loop_{"raft-disk"};
};

}  // namespace pharos::cluster
