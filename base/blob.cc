#include "base/blob.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "base/file.h"
#include "base/status_macros.h"

namespace pharos {
namespace {

constexpr char kTemporaryPrefix[] = "tmp-";
// Unwritten pages delay every fsync on the file system, and count against a cgroup's memory.
constexpr uint64_t kUnsyncedBytesMax = uint64_t{8} << 20;

}  // namespace

absl::StatusOr<std::shared_ptr<Blob>> Blob::Temporary(const std::string& directory) {
  auto blob = std::make_shared<Blob>();
  if (directory.empty()) return blob;
  blob->path_ = absl::StrCat(directory, "/", kTemporaryPrefix, "XXXXXX");
  blob->file_ = mkostemp(blob->path_.data(), O_CLOEXEC);
  if (blob->file_ < 0) return FileError("create a file in", directory, errno);
  blob->is_temporary_ = true;
  return blob;
}

void Blob::RemoveTemporaries(const std::string& directory) {
  for (const std::string& name : ListDirectory(directory).value_or(std::vector<std::string>())) {
    if (name.starts_with(kTemporaryPrefix)) unlink(absl::StrCat(directory, "/", name).c_str());
  }
}

absl::StatusOr<std::shared_ptr<const Blob>> Blob::Open(const std::string& path) {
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
}

absl::Status Blob::Append(std::string_view bytes) {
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
  if (file_ < 0) return bytes_.substr(offset, size);
  std::string bytes(size, '\0');
  for (size_t done = 0; done < size;) {
    const ssize_t got = pread(file_, &bytes[done], size - done, static_cast<off_t>(offset + done));
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return FileError("read", path_, errno);
    if (got == 0) return absl::DataLossError(absl::StrCat(path_, " is truncated"));
    done += static_cast<size_t>(got);
  }
  return bytes;
}

}  // namespace pharos
