#include "config/load/file_watch.h"

#include <sys/stat.h>

#include <filesystem>
#include <set>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::agent {

ConfigFileWatch::ConfigFileWatch(std::vector<std::string> paths)
    : paths_(std::move(paths)), seen_(Stamp()), taken_(seen_) {}

std::string ConfigFileWatch::Stamp() const {
  std::set<std::string> files;
  for (const std::string& path : paths_) {
    std::error_code error;
    std::filesystem::directory_iterator file(path, error);
    if (error) files.insert(path);
    for (; !error && file != std::filesystem::directory_iterator(); file.increment(error)) {
      // A log in the same directory must not cause reloads.
      const std::filesystem::path ending = file->path().extension();
      if (ending == ".hcl" || ending == ".json") files.insert(file->path());
    }
  }
  std::string stamp;
  for (const std::string& path : files) {
    struct stat found {};
    stat(path.c_str(), &found);
    absl::StrAppendFormat(&stamp, "%s %d %d %d.%d\n", path, found.st_ino, found.st_size,
                          found.st_ctim.tv_sec, found.st_ctim.tv_nsec);
  }
  return stamp;
}

bool ConfigFileWatch::TakeChange() {
  const std::string before = std::exchange(seen_, Stamp());
  return before == seen_ && std::exchange(taken_, seen_) != seen_;
}

}  // namespace pharos::agent
