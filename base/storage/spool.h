// The bytes of a Blob::Spool. They are appended in memory, and the DiskWriter moves them to a
// nameless file. What the disk does not take stays in memory, as far as memory is left.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"

namespace pharos {

// ResourceExhausted unless `bytes` more fit into spools of `directory`. It may wait for the disk.
absl::Status CheckSpoolRoom(const std::string& directory, uint64_t bytes);

// Owned by a shared_ptr. One thread at a time appends; any thread reads.
class SpoolBytes : public std::enable_shared_from_this<SpoolBytes> {
 public:
  // With an empty `directory`, all stays in memory.
  explicit SpoolBytes(std::string directory)
      : directory_(std::move(directory)), has_disk_(!directory_.empty()) {}
  ~SpoolBytes();
  SpoolBytes(const SpoolBytes&) = delete;
  SpoolBytes& operator=(const SpoolBytes&) = delete;

  // A caller that is far ahead of the disk is slowed down, but a disk that makes no progress for a
  // second is not waited for again.
  absl::Status Append(std::string_view bytes);
  // The range must exist.
  absl::StatusOr<std::string> Read(uint64_t offset, size_t size) const;
  size_t memory_bytes() const;

 private:
  void ScheduleWrite() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // On the writer's thread.
  void WritePieces();
  bool WritePiece(std::string_view piece);

  const std::string directory_;
  int file_ = -1;  // Set by the writer before `file_bytes_` grows.
  mutable Mutex mutex_;
  std::condition_variable_any written_;
  uint64_t file_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  // What follows the file. All pieces but the last have the same size.
  std::deque<std::string> pieces_ ABSL_GUARDED_BY(mutex_);
  size_t memory_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  bool has_disk_ ABSL_GUARDED_BY(mutex_);
  bool is_scheduled_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stalled_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace pharos
