// `doctor`'s findings about an agent that signs its answers.
#pragma once

#include <vector>

#include "cli/doctor/diagnosis.h"

namespace pharos::agent {

void JudgeDnssec(const Evidence& seen, std::vector<Finding>& findings);

}  // namespace pharos::agent
