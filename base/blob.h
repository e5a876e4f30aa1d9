// A sequence of bytes that may be too large for memory, such as a snapshot. It is written once,
// from start to end, and then read at any offset.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"

namespace pharos {

// Any thread may read it once it is written. Errors are those of base/file.h.
class Blob {
 public:
  // In memory.
  explicit Blob(std::string bytes = {}) : bytes_(std::move(bytes)), size_(bytes_.size()) {}
  // An empty one in a file of `directory`, which is removed with it. In memory if `directory` is
  // empty.
  static absl::StatusOr<std::shared_ptr<Blob>> Temporary(const std::string& directory);
  // Removes the temporary files that a crash has left.
  static void RemoveTemporaries(const std::string& directory);
  // For reading. It stays readable when the file is removed.
  static absl::StatusOr<std::shared_ptr<const Blob>> Open(const std::string& path);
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
  // `size` bytes, or fewer at the end. DataLoss if the file has become shorter.
  absl::StatusOr<std::string> Read(uint64_t offset, size_t size) const;

 private:
  std::string bytes_;
  uint64_t size_;
  std::string path_;
  int file_ = -1;
  bool is_temporary_ = false;
};

}  // namespace pharos
