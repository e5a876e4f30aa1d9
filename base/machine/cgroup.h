// Where the limits of this process's control groups are, in cgroup v1 and v2.
#pragma once

#include <string>
#include <vector>

namespace pharos {

// The folders of the process's groups and their ancestors for a controller such as "cpu". Not all
// of them need exist. `root` is put before the paths of /proc and /sys.
std::vector<std::string> CgroupFolders(const std::string& controller, const std::string& root);

}  // namespace pharos
