// Keys and values in the order in which they were given.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace pharos {

using TextPairs = std::vector<std::pair<std::string, std::string>>;

}  // namespace pharos
