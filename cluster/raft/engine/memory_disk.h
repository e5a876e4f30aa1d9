// A Raft disk in memory: of an agent in development mode, which keeps nothing, and of simulated
// servers, which lose what was not written yet.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "cluster/raft/engine/raft_disk.h"

namespace pharos::cluster {

class MemoryDisk : public RaftDisk {
 public:
  // Calls its argument once, later and never from within.
  using Later = std::function<void(std::function<void()>)>;

  // `content` outlives it. If it is null, nothing is kept, and nothing can be read.
  MemoryDisk(LogState* content, std::function<uint64_t()> now_ms, Later later)
      : content_(content), now_ms_(std::move(now_ms)), later_(std::move(later)) {}

  LogState Load() override;
  void Write(LogState state, WriteDone done) override;
  absl::StatusOr<std::shared_ptr<const std::string>> Read(uint64_t index) override;
  std::string directory() const override { return {}; }
  uint16_t free_kilobytes() const override { return free_kilobytes_; }
  uint64_t NowMs() const override { return now_ms_(); }

  // The machine goes down, before or after the current write. Later writes are lost.
  void Crash(bool after_write);
  // Completes all writes now.
  void Finish();
  // With 0, writes fail.
  void SetFreeKilobytes(uint16_t kilobytes) { free_kilobytes_ = kilobytes; }
  // Is given each write first. An error is the write's.
  void SetFilter(std::function<absl::Status(const LogState&)> filter) {
    filter_ = std::move(filter);
  }

 private:
  struct PendingWrite {
    LogState state;
    WriteDone done;
  };

  absl::Status Store(const LogState& state);
  void CompleteWrite();

  LogState* content_;
  std::function<uint64_t()> now_ms_;
  Later later_;
  std::function<absl::Status(const LogState&)> filter_;
  std::shared_ptr<PendingWrite> pending_;
  uint16_t free_kilobytes_ = UINT16_MAX;
};

}  // namespace pharos::cluster
