// Which programs the shell scripts of a unit run, judged by their text.
#pragma once

#include <string>
#include <vector>

namespace pharos::agent {

// The first program, other than Consul and the usual tools of a start script, that the command or
// the scripts behind it name. Empty if there is none.
std::string FindOtherProgram(const std::vector<std::string>& command,
                             const std::string& consul_program);
// The same for all commands that start and stop the unit.
std::string FindOtherProgramOfUnit(const std::string& unit, const std::string& consul_program);

}  // namespace pharos::agent
