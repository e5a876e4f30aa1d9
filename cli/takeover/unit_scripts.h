// What the shell scripts of a unit may do, judged by their text.
#pragma once

#include <string>
#include <vector>

namespace pharos::agent {

// The words of a command, followed by the scripts that they name and that those name in turn.
std::string TextWithScripts(const std::vector<std::string>& words);

bool HasLoop(const std::string& script);

// The name of the first command that may replace or remove Consul's program; empty if there is
// none. Commands that write into the existing file, such as `cp`, do not count.
std::string FindInstaller(const std::string& script);

}  // namespace pharos::agent
