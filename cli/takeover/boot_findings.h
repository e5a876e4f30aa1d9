// What `pharos doctor` says about the way in which a moved node starts its agent.
#pragma once

#include <string>
#include <vector>

#include "cli/doctor/diagnosis.h"

namespace pharos::agent {

// Empty if the node has not moved.
std::vector<Finding> FindBootFindings(const std::string& config_dir);

}  // namespace pharos::agent
