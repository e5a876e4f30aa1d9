// Paths that begin with `~`, which no shell expands in a file or after `-flag=`.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "config/config.h"

namespace pharos::agent {

// $HOME, else the user's entry in the password database; empty: there is none.
std::string HomeDirectory();

// `~` and `~/PATH` are below `home`; other paths are returned as they are. Where the working
// directory has a directory literally named `~`, which may hold an agent's data, the path stays as
// it is unless it exists only below `home`; `warnings` then gets a line that names `key`.
std::string ExpandHome(std::string_view key, const std::string& path, const std::string& home,
                       std::vector<std::string>& warnings);

// Does that to each path of the configuration.
void ExpandHomePaths(const std::string& home, Config& config, std::vector<std::string>& warnings);

}  // namespace pharos::agent
