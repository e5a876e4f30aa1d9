// `doctor`'s findings about an agent that signs its answers.
#pragma once

#include <string_view>
#include <vector>

#include "cli/doctor/diagnosis.h"

namespace pharos::agent {

// Whether JudgeDnssec reports this entry of the agent's `troubles`.
bool IsAboutDnssec(std::string_view trouble);

void JudgeDnssec(const Evidence& seen, std::vector<Finding>& findings);

}  // namespace pharos::agent
