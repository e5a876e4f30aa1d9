// Runs systemctl and journalctl.
#pragma once

#include <string>
#include <vector>

#include "absl/status/statusor.h"

namespace pharos::agent {

inline constexpr char kPharosUnit[] = "pharos.service";

bool HasSystemd();
absl::StatusOr<std::string> Systemctl(std::vector<std::string> words);

// These return an empty string if the program fails.
std::string UnitProperty(const std::string& unit, const char* name);
std::string UnitOutput(const std::string& unit, int lines);

}  // namespace pharos::agent
