#include "base/machine/cgroup.h"

#include <filesystem>
#include <fstream>

#include "absl/strings/match.h"

namespace pharos {

std::vector<std::string> CgroupFolders(const std::string& controller, const std::string& root) {
  std::vector<std::string> folders;
  std::ifstream groups(root + "/proc/self/cgroup");
  std::string id, controllers, path;
  while (std::getline(groups, id, ':') && std::getline(groups, controllers, ':') &&
         std::getline(groups, path)) {
    const bool is_v2 = controllers.empty();
    if (!is_v2 && !absl::StrContains("," + controllers + ",", "," + controller + ",")) continue;
    // In a container, the mount's root may be the process's own group, whatever the path says.
    const std::filesystem::path mount = root + "/sys/fs/cgroup/" + (is_v2 ? "" : controller);
    for (auto group = std::filesystem::path(path).relative_path();; group = group.parent_path()) {
      folders.push_back(mount / group);
      if (group.empty()) break;
    }
  }
  return folders;
}

}  // namespace pharos
