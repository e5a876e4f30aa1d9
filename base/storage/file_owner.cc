#include "base/storage/file_owner.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>
#include <string_view>
#include <system_error>

#include "absl/cleanup/cleanup.h"
#include "absl/strings/str_format.h"
#include "base/sockets/socket.h"

namespace pharos {
namespace {

// Every agent keeps this file in its data directory.
constexpr char kDataFile[] = "node-id";
constexpr int kDepthMax = 16;

absl::Status OwnerError(std::string_view path) {
  return absl::UnavailableError(absl::StrFormat("cannot change the owner of %s: %s", path,
                                                std::generic_category().message(errno)));
}

// Descriptors all the way, so that nobody can put something else in the place of what was looked
// at.
absl::Status Give(int directory, const char* name, const struct stat& owner, int depth) {
  const Socket file(openat(directory, name, O_PATH | O_NOFOLLOW | O_CLOEXEC));
  struct stat status {};
  if (file.fd() < 0 || fstat(file.fd(), &status) != 0) {
    return errno == ENOENT ? absl::OkStatus() : OwnerError(name);
  }
  const bool is_directory = S_ISDIR(status.st_mode);
  if (!is_directory && !(S_ISREG(status.st_mode) && status.st_nlink == 1)) return absl::OkStatus();
  if (status.st_uid == 0 && owner.st_uid != 0 &&
      fchownat(file.fd(), "", owner.st_uid, owner.st_gid, AT_EMPTY_PATH) != 0) {
    return OwnerError(name);
  }
  if (!is_directory || depth == 0) return absl::OkStatus();
  const int listed = openat(file.fd(), ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  DIR* const entries = listed < 0 ? nullptr : fdopendir(listed);
  if (entries == nullptr) return OwnerError(name);
  const absl::Cleanup close_entries = [entries] { closedir(entries); };
  absl::Status given;
  while (const dirent* const entry = readdir(entries)) {
    const std::string_view each = entry->d_name;
    if (each == "." || each == "..") continue;
    given.Update(Give(file.fd(), entry->d_name, owner, depth - 1));
  }
  return given;
}

}  // namespace

absl::Status GiveToOwnerOf(const std::string& directory) {
  struct stat owner {};
  if (geteuid() != 0) return absl::OkStatus();
  if (stat(directory.c_str(), &owner) != 0)
    return errno == ENOENT ? absl::OkStatus() : OwnerError(directory);
  if (owner.st_uid == 0) return absl::OkStatus();
  // Itself may be a symbolic link, which its administrator has made.
  return Give(AT_FDCWD, (directory + "/.").c_str(), owner, kDepthMax);
}

absl::Status GiveToDataOwner(const std::string& path) {
  if (geteuid() != 0) return absl::OkStatus();
  std::error_code error;
  std::filesystem::path folder = std::filesystem::absolute(path, error).parent_path();
  for (; !error && folder.has_relative_path(); folder = folder.parent_path()) {
    struct stat owner {};
    if (!std::filesystem::exists(folder / kDataFile, error)) continue;
    if (stat(folder.c_str(), &owner) != 0) return OwnerError(folder.string());
    return Give(AT_FDCWD, path.c_str(), owner, 0);
  }
  return absl::OkStatus();
}

}  // namespace pharos
