#include "base/storage/blob.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "base/storage/spool.h"

namespace pharos {
namespace {

constexpr char kTemporaryPrefix[] = "tmp-";
// Unwritten pages delay every fsync on the file system, and count against a cgroup's memory.
constexpr uint64_t kUnsyncedBytesMax = uint64_t{8} << 20;
constexpr size_t kPieceBytes = size_t{256} << 10;

std::atomic<uint64_t> all_spooled_bytes{0};

}  // namespace

absl::StatusOr<std::string> ReadAll(const ByteSource& source) {
  std::string bytes;
  RETURN_IF_ERROR(source([&bytes](std::string_view piece) {
    bytes += piece;
    return absl::OkStatus();
  }));
  return bytes;
}

ByteSource SourceOf(std::string_view bytes) {
  return [bytes](const ByteSink& sink) { return sink(bytes); };
}

absl::StatusOr<std::shared_ptr<Blob>> Blob::Temporary(const std::string& directory) {
  auto blob = std::make_shared<Blob>();
  if (directory.empty()) return blob;
  blob->path_ = absl::StrCat(directory, "/", kTemporaryPrefix, "XXXXXX");
  blob->file_ = mkostemp(blob->path_.data(), O_CLOEXEC);
  if (blob->file_ < 0) return FileError("create a file in", directory, errno);
  blob->is_temporary_ = true;
  return blob;
}

absl::StatusOr<std::shared_ptr<Blob>> Blob::TemporaryAt(const std::string& path) {
  auto blob = std::make_shared<Blob>();
  blob->path_ = path;
  blob->file_ = open(path.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (blob->file_ < 0) return FileError("write", path, errno);
  blob->is_temporary_ = true;
  return blob;
}

std::shared_ptr<Blob> Blob::Spool(const std::string& directory) {
  auto blob = std::make_shared<Blob>();
  blob->spool_ = std::make_shared<SpoolBytes>(directory);
  return blob;
}

uint64_t Blob::spooled_bytes() { return all_spooled_bytes.load(std::memory_order_relaxed); }

void Blob::RemoveTemporaries(const std::string& directory) {
  for (const std::string& name : ListDirectory(directory).value_or(std::vector<std::string>())) {
    if (name.starts_with(kTemporaryPrefix)) unlink(absl::StrCat(directory, "/", name).c_str());
  }
}

absl::StatusOr<std::shared_ptr<Blob>> Blob::Open(const std::string& path) {
  auto blob = std::make_shared<Blob>();
  blob->path_ = path;
  blob->file_ = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  struct stat status {};
  if (blob->file_ < 0 || fstat(blob->file_, &status) != 0) return FileError("read", path, errno);
  blob->size_ = static_cast<uint64_t>(status.st_size);
  return blob;
}

Blob::~Blob() {
  if (file_ >= 0) close(file_);
  if (is_temporary_) unlink(path_.c_str());
  if (spool_ != nullptr) all_spooled_bytes.fetch_sub(size_, std::memory_order_relaxed);
}

size_t Blob::memory_bytes() const {
  return spool_ == nullptr ? bytes_.size() : spool_->memory_bytes();
}

absl::Status Blob::Append(std::string_view bytes) {
  if (spool_ != nullptr) {
    RETURN_IF_ERROR(spool_->Append(bytes));
    size_ += bytes.size();
    all_spooled_bytes.fetch_add(bytes.size(), std::memory_order_relaxed);
    return absl::OkStatus();
  }
  if (file_ < 0) {
    bytes_.append(bytes);
  } else {
    RETURN_IF_ERROR(WriteAll(file_, bytes, path_));
  }
  const uint64_t before = std::exchange(size_, size_ + bytes.size());
  return before / kUnsyncedBytesMax == size_ / kUnsyncedBytesMax ? absl::OkStatus() : Sync();
}

absl::Status Blob::Sync() const {
  return file_ < 0 || fdatasync(file_) == 0 ? absl::OkStatus() : FileError("fsync", path_, errno);
}

absl::Status Blob::SaveAs(const std::string& path) {
  RETURN_IF_ERROR(Sync());
  if (rename(path_.c_str(), path.c_str()) != 0) return FileError("rename to", path, errno);
  is_temporary_ = false;
  path_ = path;
  return SyncDirectoryOf(path);
}

absl::StatusOr<std::string> Blob::Read(uint64_t offset, size_t size) const {
  offset = std::min(offset, size_);
  size = std::min<uint64_t>(size, size_ - offset);
  if (spool_ != nullptr) return spool_->Read(offset, size);
  if (file_ < 0) return bytes_.substr(offset, size);
  std::string bytes(size, '\0');
  for (size_t done = 0; done < bytes.size();) {
    const ssize_t got =
        pread(file_, &bytes[done], bytes.size() - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return FileError("read", path_, errno);
    if (got == 0) return absl::DataLossError(absl::StrCat(path_, " is truncated"));
    done += static_cast<size_t>(got);
  }
  return bytes;
}

ByteSource Blob::source() const {
  return [this](const ByteSink& sink) -> absl::Status {
    for (uint64_t offset = 0; offset < size_; offset += kPieceBytes) {
      ASSIGN_OR_RETURN(const std::string piece, Read(offset, kPieceBytes));
      RETURN_IF_ERROR(sink(piece));
    }
    return absl::OkStatus();
  };
}

ByteSink Blob::sink() {
  return [this](std::string_view piece) { return Append(piece); };
}

}  // namespace pharos
