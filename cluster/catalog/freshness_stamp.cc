#include "cluster/catalog/freshness_stamp.h"

#include <fcntl.h>
#include <sys/stat.h>

#include "base/log/log.h"

namespace pharos::cluster {

std::optional<absl::Time> ReadStamp(const std::string& path) {
  struct stat status {};
  if (stat(path.c_str(), &status) != 0) return std::nullopt;
  return absl::TimeFromTimespec(status.st_mtim);
}

void WriteStamp(const std::string& path, absl::Time time) {
  const timespec both[2] = {absl::ToTimespec(time), absl::ToTimespec(time)};
  if (utimensat(AT_FDCWD, path.c_str(), both, 0) != 0) {
    PHAROS_LOG(kDebug, "agent", "Cannot set the modification time of %s", path);
  }
}

}  // namespace pharos::cluster
