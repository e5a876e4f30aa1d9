// Runs systemctl and journalctl.
#pragma once

#include <string>
#include <vector>

#include "absl/status/status.h"

namespace pharos::agent {

inline constexpr char kPharosUnit[] = "pharos.service";

absl::Status RunSystemctl(std::vector<std::string> words);

// These return an empty string if the program fails.
std::string AskSystemctl(std::vector<std::string> words);
std::string UnitProperty(const std::string& unit, const char* name);
std::string UnitOutput(const std::string& unit, int lines);

}  // namespace pharos::agent
