// The container image's entry point, which takes the arguments and variables of Consul's.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace pharos::agent {

// Whether the program was started under the name of Consul's entry point script.
bool IsImageEntry(std::string_view program);

// The command line that the container's arguments and environment stand for.
std::vector<std::string> ImageArguments(std::vector<std::string> given);

}  // namespace pharos::agent
