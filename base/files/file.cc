#include "base/files/file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_format.h"
#include "base/status_macros.h"

namespace pharos {
namespace {

// Writes beside the file and renames.
absl::Status Replace(const std::string& path, std::string_view content, int mode, bool sync) {
  const std::string beside = path + ".tmp";
  const int file = open(beside.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
  if (file < 0) return FileError("write", beside, errno);
  absl::Status written = WriteAll(file, content, beside);
  if (sync && written.ok() && fsync(file) != 0) written = FileError("fsync", beside, errno);
  if (close(file) != 0 && written.ok()) written = FileError("close", beside, errno);
  if (written.ok() && rename(beside.c_str(), path.c_str()) != 0) {
    written = FileError("rename to", path, errno);
  }
  if (!written.ok()) unlink(beside.c_str());
  return written;
}

}  // namespace

absl::Status FileError(std::string_view doing, const std::string& path, int error) {
  const std::string message =
      absl::StrFormat("cannot %s %s: %s", doing, path, std::generic_category().message(error));
  if (error == ENOENT) return absl::NotFoundError(message);
  if (error == ENOSPC || error == EDQUOT) return absl::ResourceExhaustedError(message);
  if (error == EACCES || error == EPERM)
    return absl::PermissionDeniedError(
        absl::StrFormat("%s (running as user %d)", message, geteuid()));
  return absl::UnavailableError(message);
}

absl::Status WriteAll(int file, std::string_view content, const std::string& path) {
  while (!content.empty()) {
    const ssize_t put = write(file, content.data(), content.size());
    if (put < 0 && errno == EINTR) continue;
    if (put < 0) return FileError("write", path, errno);
    content.remove_prefix(static_cast<size_t>(put));
  }
  return absl::OkStatus();
}

absl::Status SyncDirectoryOf(const std::string& path) {
  const std::string folder = std::filesystem::path(path).parent_path().string();
  const int directory = open(folder.empty() ? "." : folder.c_str(), O_RDONLY | O_CLOEXEC);
  if (directory < 0) return FileError("open", folder, errno);
  absl::Cleanup close_directory = [directory] { close(directory); };
  if (fsync(directory) != 0) return FileError("fsync", folder, errno);
  return absl::OkStatus();
}

absl::StatusOr<std::vector<std::string>> ListDirectory(const std::string& path) {
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator at(path, error), end; !error && at != end;
       at.increment(error)) {
    names.push_back(at->path().filename().string());
  }
  if (error) return FileError("list", path, error.value());
  std::ranges::sort(names);
  return names;
}

absl::StatusOr<std::string> ReadFile(const std::string& path, size_t octets_max) {
  const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (file < 0) return FileError("read", path, errno);
  absl::Cleanup close_file = [file] { close(file); };
  struct stat status;
  if (fstat(file, &status) != 0) return FileError("read", path, errno);
  if (S_ISDIR(status.st_mode)) {
    return absl::InvalidArgumentError(absl::StrFormat("cannot read %s: it is a directory", path));
  }
  std::string content;
  char chunk[65536];
  while (true) {
    const ssize_t got = read(file, chunk, sizeof chunk);
    if (got < 0 && errno == EINTR) continue;
    if (got < 0) return FileError("read", path, errno);
    if (got == 0) return content;
    content.append(chunk, static_cast<size_t>(got));
    if (content.size() > octets_max) {
      return absl::InvalidArgumentError(
          absl::StrFormat("%s exceeds the size limit of %d bytes", path, octets_max));
    }
  }
}

absl::Status ReplaceFile(const std::string& path, std::string_view content, int mode) {
  RETURN_IF_ERROR(Replace(path, content, mode, true));
  return SyncDirectoryOf(path);
}

absl::Status ReplaceFileLoosely(const std::string& path, std::string_view content) {
  return Replace(path, content, 0600, false);
}

absl::Status RemoveFile(const std::string& path) {
  if (unlink(path.c_str()) == 0) return SyncDirectoryOf(path);
  return errno == ENOENT ? absl::OkStatus() : FileError("remove", path, errno);
}

absl::Status CreateDirectories(const std::string& path) {
  std::error_code error;
  const mode_t before = umask(0077);
  std::filesystem::create_directories(path, error);
  umask(before);
  if (error) return FileError("create the directory", path, error.value());
  return absl::OkStatus();
}

bool Exists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(path, ignored);
}

}  // namespace pharos
