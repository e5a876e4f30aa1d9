// What /v1/dns/cache says that a recursor lacks, as far as that is a fault.
#pragma once

#include <algorithm>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace pharos::agent {

inline constexpr char kNoTcp[] = "no TCP";

inline bool RecursorLacks(const nlohmann::json& upstream, const char* what) {
  return std::ranges::count(upstream.value("Lacks", std::vector<std::string>()), what) > 0;
}

}  // namespace pharos::agent
