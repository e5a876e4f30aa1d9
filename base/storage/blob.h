// A sequence of bytes that may be too large for memory, such as a snapshot. It is written once,
// from start to end, and then read at any offset.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace pharos {

// Receives the next piece of a sequence of bytes.
using ByteSink = std::function<absl::Status(std::string_view)>;
// Passes all pieces to the sink, and stops at the first error: its own or the sink's.
using ByteSource = std::function<absl::Status(const ByteSink&)>;
// Borrows the bytes.
ByteSource SourceOf(std::string_view bytes);
absl::StatusOr<std::string> ReadAll(const ByteSource& source);

class SpoolBytes;

// Any thread may read it once it is written. Errors are those of base/files/file.h.
class Blob {
 public:
  // In memory.
  explicit Blob(std::string bytes = {}) : bytes_(std::move(bytes)), size_(bytes_.size()) {}
  // An empty one in a file of `directory`, which is removed with it. In memory if `directory` is
  // empty.
  static absl::StatusOr<std::shared_ptr<Blob>> Temporary(const std::string& directory);
  // The same in the file `path`, which is overwritten.
  static absl::StatusOr<std::shared_ptr<Blob>> TemporaryAt(const std::string& path);
  // An empty one for data in transit (base/storage/spool.h). It fills neither the disk of
  // `directory` nor the memory: Append returns ResourceExhausted instead. Event loops may append to
  // it.
  static std::shared_ptr<Blob> Spool(const std::string& directory);
  // The size of all spools of this process.
  static uint64_t spooled_bytes();
  // Removes the temporary files that a crash has left.
  static void RemoveTemporaries(const std::string& directory);
  // For reading. It stays readable when the file is removed.
  static absl::StatusOr<std::shared_ptr<Blob>> Open(const std::string& path);
  ~Blob();
  Blob(const Blob&) = delete;
  Blob& operator=(const Blob&) = delete;

  absl::Status Append(std::string_view bytes);
  // Waits until the file is on the disk.
  absl::Status Sync() const;
  // Gives a temporary file a lasting name in its file system, atomically and durably.
  absl::Status SaveAs(const std::string& path);

  uint64_t size() const { return size_; }
  // Empty if it is in memory.
  const std::string& path() const { return path_; }
  // The part of size() that is not in a file.
  size_t memory_bytes() const;
  // `size` bytes, or fewer at the end. DataLoss if the file has become shorter.
  absl::StatusOr<std::string> Read(uint64_t offset, size_t size) const;
  // Both borrow this blob.
  ByteSource source() const;
  ByteSink sink();

 private:
  std::string bytes_;  // If there is neither a file nor a spool.
  uint64_t size_;
  std::string path_;
  int file_ = -1;
  bool is_temporary_ = false;
  std::shared_ptr<SpoolBytes> spool_;
};

}  // namespace pharos
