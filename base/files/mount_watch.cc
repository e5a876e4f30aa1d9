#include "base/files/mount_watch.h"

#include <sys/stat.h>

#include <filesystem>
#include <map>

#include "absl/strings/str_cat.h"
#include "base/mutex.h"

namespace pharos {
namespace {

struct KnownMounts {
  Mutex mutex;
  std::map<std::string, std::filesystem::path> by_directory ABSL_GUARDED_BY(mutex);
};

KnownMounts& AllMounts() {
  static KnownMounts* const all = new KnownMounts;  // Outlives all threads.
  return *all;
}

bool IsMountPoint(const std::filesystem::path& path) {
  struct stat own {
  }, parent{};
  return stat(path.c_str(), &own) == 0 && stat(path.parent_path().c_str(), &parent) == 0 &&
         own.st_dev != parent.st_dev;
}

}  // namespace

void RememberMountOf(const std::string& directory) {
  std::error_code ignored;
  std::filesystem::path mount =
      std::filesystem::weakly_canonical(std::filesystem::absolute(directory, ignored), ignored);
  while (mount.has_relative_path() && !IsMountPoint(mount)) mount = mount.parent_path();
  if (!mount.has_relative_path()) return;
  KnownMounts& all = AllMounts();
  const MutexLock lock(all.mutex);
  all.by_directory[directory] = mount;
}

absl::Status CheckStillMounted(const std::string& path) {
  std::filesystem::path mount;
  {
    KnownMounts& all = AllMounts();
    const MutexLock lock(all.mutex);
    for (const auto& [directory, its_mount] : all.by_directory) {
      if (path.starts_with(directory)) mount = its_mount;
    }
  }
  if (mount.empty() || IsMountPoint(mount)) return absl::OkStatus();
  return absl::UnavailableError(absl::StrCat("cannot write ", path,
                                             ": the disk is no longer mounted at ", mount.string(),
                                             ". Mount it again"));
}

}  // namespace pharos
