// The Raft disk of a server. It owns `data_dir`/raft, and does all its writing on a thread of its
// own: the log's writes must not queue behind those of other files (base/storage/disk_writer.h).
#pragma once

#include <algorithm>
#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/threads/loop.h"
#include "cluster/raft/engine/raft_disk.h"
#include "cluster/raft/storage/data_directory.h"
#include "cluster/raft/storage/log_database.h"

namespace pharos::cluster {

// What FileDisk::Open has found.
struct StoredServer {
  absl::Status fault;    // Why the log cannot be written.
  uint64_t raft_id = 0;  // 0: not even this could be read.
  std::string cluster_id;
  uint32_t peak_size = 0;
  std::vector<peer::v1::Server> peers;
  // With a fault: whether Load still has something, and whether that is all that was stored.
  bool is_readable = false, is_complete = false;
};

class FileDisk : public RaftDisk {
 public:
  struct Opening {
    // Otherwise a missing directory is a fault.
    bool may_create = true;
    bool reads_despite_fault = true;
  };

  // `self` needs no Raft ID. Callbacks run on `engine_loop`, which outlives Stop.
  FileDisk(std::string data_dir, peer::v1::Server self, Loop& engine_loop);
  ~FileDisk() override { Stop(); }
  // Waits for what is under way. From another thread than the engine's.
  void Stop();

  // After a fault, no file stays open but the snapshot that Load returns.
  StoredServer OpenAndWait(Opening opening);
  void Open(Opening opening, std::function<void(StoredServer)> done);
  // Closes all files, so that the disk can be unmounted and repaired. No write may be under way.
  void Close();

  // These are stored as soon as the disk allows, and the cluster's ID before any later Write.
  void SetClusterId(const std::string& cluster_id);
  void SetPeakSize(uint32_t size);
  void SetPeers(std::vector<peer::v1::Server> peers);
  // The next Open, also of another process, moves the log aside and takes a new Raft ID.
  void DiscardLog();

  LogState Load() override { return std::exchange(loaded_, {}); }
  void Write(LogState state, WriteDone done) override;
  absl::StatusOr<std::shared_ptr<const std::string>> Read(uint64_t index) override {
    return database_->Read(index);
  }
  std::string directory() const override { return data_dir_ + "/raft/log"; }
  uint16_t free_kilobytes() const override {
    return static_cast<uint16_t>(std::min<uint64_t>(free_bytes() >> 10, UINT16_MAX));
  }
  uint64_t free_bytes() const override { return free_bytes_.load(std::memory_order_relaxed); }
  uint64_t NowMs() const override;
  // The size of the file system; UINT64_MAX if it is not known.
  uint64_t total_bytes() const { return total_bytes_.load(std::memory_order_relaxed); }

 private:
  // On the writing thread.
  StoredServer OpenNow(Opening opening);
  absl::Status OpenForWriting(bool may_create);
  void ReadWithoutWriting(StoredServer& stored, bool reads_log);
  absl::Status WriteNow(const LogState& state);
  absl::Status SaveIdentity();
  void SavePeers();
  bool GiveUpReserve();
  void MeasureFreeSpace();

  const std::string data_dir_;
  peer::v1::Server self_;
  Loop& engine_loop_;
  // Null while it is closed. The engine's thread reads the last two after Open has ended.
  std::unique_ptr<DataDirectory> directory_;
  std::unique_ptr<LogDatabase> database_;
  LogState loaded_;
  // Not stored yet.
  std::string cluster_id_;
  std::optional<uint32_t> peak_size_;
  std::optional<std::vector<peer::v1::Server>> peers_;
  bool discards_log_ = false;

  bool is_full_ = false;  // As the last write has found.
  std::atomic<uint64_t> free_bytes_{0};
  std::atomic<uint64_t> total_bytes_{UINT64_MAX};
  std::unique_ptr<LoopTimer> timer_;
  Loop loop_{"raft-disk"};
};

}  // namespace pharos::cluster
