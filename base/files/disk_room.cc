#include "base/files/disk_room.h"

#include <sys/statvfs.h>
#include <unistd.h>

namespace pharos {

std::optional<uint64_t> TotalDiskBytes(const std::string& directory) {
  struct statvfs disk {};
  if (statvfs(directory.c_str(), &disk) != 0 || disk.f_blocks == 0) return std::nullopt;
  return uint64_t{disk.f_blocks} * disk.f_frsize;
}

std::optional<uint64_t> FreeDiskBytes(const std::string& directory) {
  struct statvfs disk {};
  if (statvfs(directory.c_str(), &disk) != 0 || disk.f_blocks == 0) return std::nullopt;
  return uint64_t{geteuid() == 0 ? disk.f_bfree : disk.f_bavail} * disk.f_frsize;
}

}  // namespace pharos
