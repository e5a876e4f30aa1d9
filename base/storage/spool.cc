#include "base/storage/spool.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdlib>

#include "absl/strings/str_format.h"
#include "base/files/disk_room.h"
#include "base/files/file.h"
#include "base/memory/usable_memory.h"
#include "base/storage/disk_writer.h"

namespace pharos {
namespace {

constexpr size_t kSpoolPieceBytes = size_t{256} << 10;
// A smaller spool never gets a file.
constexpr size_t kSpoolWriteBytes = size_t{1} << 20;
// How far appends may be ahead of the disk. Beyond, memory is checked after each such amount.
constexpr size_t kSpoolBacklogBytes = size_t{4} << 20;
// A spool leaves this much disk space to files that must be written.
constexpr uint64_t kSpoolReserveBytes = uint64_t{256} << 20;
constexpr uint64_t kSpoolMemoryBytesMax = uint64_t{2} << 30;

uint64_t SpareDiskBytes(const std::string& directory) {
  if (access(directory.c_str(), W_OK) != 0) return 0;
  const uint64_t free = FreeDiskBytes(directory).value_or(0);
  return free - std::min(free, kSpoolReserveBytes);
}

// An eighth of the memory is left to the rest of the process.
uint64_t SpareMemoryBytes() {
  const uint64_t left = MemoryLeftBytes();
  const uint64_t reserve = std::min(UsableMemoryBytes() / 8, kSpoolReserveBytes);
  return std::min(left - std::min(left, reserve), kSpoolMemoryBytesMax);
}

absl::Status NoSpoolRoom(const std::string& directory, uint64_t bytes) {
  return absl::ResourceExhaustedError(absl::StrFormat(
      "no disk space for a temporary file of %d bytes in \"%s\", where %d MiB must stay free, and "
      "too little memory to hold it",
      bytes, directory, kSpoolReserveBytes >> 20));
}

}  // namespace

absl::Status CheckSpoolRoom(const std::string& directory, uint64_t bytes) {
  const bool fits =
      bytes <= kSpoolBacklogBytes || bytes <= SpareDiskBytes(directory) + SpareMemoryBytes();
  return fits ? absl::OkStatus() : NoSpoolRoom(directory, bytes);
}

SpoolBytes::~SpoolBytes() {
  if (file_ < 0) return;
  // Closing it frees its blocks, which waits for the disk.
  const auto run = [file = file_] {
    close(file);
    return absl::OkStatus();
  };
  const auto done = [run](const absl::Status& status) {
    if (absl::IsAborted(status)) run().IgnoreError();
  };
  DiskWriter::Shared().Write(
      {.path = directory_ + "/spool", .run = run, .done = done, .is_repeatable = false});
}

size_t SpoolBytes::memory_bytes() const {
  const MutexLock lock(mutex_);
  return memory_bytes_;
}

absl::Status SpoolBytes::Append(std::string_view bytes) {
  const MutexLock lock(mutex_);
  while (is_scheduled_ && !is_stalled_ && memory_bytes_ >= kSpoolBacklogBytes) {
    is_stalled_ = written_.wait_for(mutex_, std::chrono::seconds(1)) == std::cv_status::timeout;
  }
  const size_t after = memory_bytes_ + bytes.size();
  const bool is_check_due = after >= 2 * kSpoolBacklogBytes &&
                            after / kSpoolBacklogBytes != memory_bytes_ / kSpoolBacklogBytes;
  if (is_check_due &&
      (after > kSpoolMemoryBytesMax || bytes.size() + kSpoolBacklogBytes > SpareMemoryBytes())) {
    return NoSpoolRoom(directory_, file_bytes_ + after);
  }
  memory_bytes_ = after;
  while (!bytes.empty()) {
    if (pieces_.empty() || pieces_.back().size() == kSpoolPieceBytes) {
      pieces_.emplace_back().reserve(kSpoolPieceBytes);
    }
    const std::string_view part = bytes.substr(0, kSpoolPieceBytes - pieces_.back().size());
    pieces_.back().append(part);
    bytes.remove_prefix(part.size());
  }
  ScheduleWrite();
  return absl::OkStatus();
}

void SpoolBytes::ScheduleWrite() {
  if (!has_disk_ || is_scheduled_ || memory_bytes_ < kSpoolWriteBytes) return;
  is_scheduled_ = true;
  const auto run = [weak = weak_from_this()] {
    if (const std::shared_ptr<SpoolBytes> spool = weak.lock()) spool->WritePieces();
    return absl::OkStatus();
  };
  DiskWriter::Shared().Write({.path = directory_ + "/spool", .run = run, .is_repeatable = false});
}

// Only a part, so that other writes get their turn.
void SpoolBytes::WritePieces() {
  MutexLock lock(mutex_);
  for (size_t done = 0; done < kSpoolWriteBytes && has_disk_; done += kSpoolPieceBytes) {
    const std::string_view piece = pieces_.front();  // It is full, so Append leaves it alone.
    lock.Unlock();
    const bool is_written = WritePiece(piece);
    lock.Lock();
    has_disk_ = is_written;
    if (!is_written) break;
    pieces_.pop_front();
    file_bytes_ += kSpoolPieceBytes;
    memory_bytes_ -= kSpoolPieceBytes;
  }
  // Unwritten pages delay every fsync on the file system, and count against a cgroup's memory.
  if (has_disk_ && file_bytes_ % (2 * kSpoolBacklogBytes) == 0) {
    lock.Unlock();
    sync_file_range(file_, 0, 0, SYNC_FILE_RANGE_WRITE);
    lock.Lock();
  }
  is_scheduled_ = is_stalled_ = false;
  ScheduleWrite();
  written_.notify_all();
}

bool SpoolBytes::WritePiece(std::string_view piece) {
  if (SpareDiskBytes(directory_) < piece.size()) return false;
  if (file_ < 0) {
    // Blob::RemoveTemporaries knows this name.
    std::string path = directory_ + "/tmp-XXXXXX";
    file_ = mkostemp(path.data(), O_CLOEXEC);
    if (file_ < 0) return false;
    unlink(path.c_str());
  }
  return WriteAll(file_, piece, directory_).ok();
}

absl::StatusOr<std::string> SpoolBytes::Read(uint64_t offset, size_t size) const {
  std::string bytes(size, '\0');
  MutexLock lock(mutex_);
  const size_t in_file = std::min<uint64_t>(size, file_bytes_ - std::min(offset, file_bytes_));
  for (size_t done = in_file; done < size;) {
    const uint64_t at = offset + done - file_bytes_;
    done += pieces_[at / kSpoolPieceBytes].copy(&bytes[done], size - done, at % kSpoolPieceBytes);
  }
  lock.Unlock();
  for (size_t done = 0; done < in_file;) {
    const ssize_t got =
        pread(file_, &bytes[done], in_file - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got <= 0) return FileError("read a temporary file in", directory_, got < 0 ? errno : EIO);
    done += static_cast<size_t>(got);
  }
  return bytes;
}

}  // namespace pharos
