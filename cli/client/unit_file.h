// The syntax of systemd's unit and configuration files; see systemd.syntax(7). Pure.
#pragma once

#include <string>
#include <vector>

namespace pharos::agent {

struct UnitAssignment {
  std::string section;  // With its brackets. Empty before the first one.
  std::string key;
  std::string value;  // With its quotes and escapes.
};

// In the order written, with continued lines joined. Other lines are skipped, as systemd does.
std::vector<UnitAssignment> ParseUnitFile(const std::string& text);

}  // namespace pharos::agent
