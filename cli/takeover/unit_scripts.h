// What the shell scripts of a unit may do, judged by their text.
#pragma once

#include <string>
#include <vector>

namespace pharos::agent {

struct UnitScripts {
  bool has_loop = false;
  // The first program that they name, other than Consul and the usual tools of a start script.
  // Empty if there is none.
  std::string other_program;
};

// Reads the scripts that the command names, and those that they name in turn.
UnitScripts ReadScripts(const std::vector<std::string>& command, const std::string& consul_program);
// The same for all commands that start and stop the unit.
UnitScripts ReadUnitScripts(const std::string& unit, const std::string& consul_program);

}  // namespace pharos::agent
