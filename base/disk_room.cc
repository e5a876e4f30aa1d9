#include "base/disk_room.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <system_error>

#include "absl/strings/str_format.h"
#include "base/file.h"
#include "base/status_macros.h"

namespace pharos {
namespace {

absl::Status Failed(const std::string& directory, int64_t octets, int error) {
  const std::string message =
      absl::StrFormat("cannot write %d MiB to the disk that holds %s: %s", octets >> 20, directory,
                      std::generic_category().message(error));
  const bool denied = error == EACCES || error == EPERM;
  return denied ? absl::PermissionDeniedError(message) : absl::UnavailableError(message);
}

}  // namespace

absl::Status CheckRoom(const std::string& directory, int64_t octets) {
  RETURN_IF_ERROR(CreateDirectories(directory));
  const std::string path = directory + "/.room";
  const int file = open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0) return Failed(directory, octets, errno);
  int error = posix_fallocate(file, 0, octets);
  if (error == 0 && fsync(file) != 0) error = errno;
  close(file);
  unlink(path.c_str());
  return error == 0 ? absl::OkStatus() : Failed(directory, octets, error);
}

}  // namespace pharos
