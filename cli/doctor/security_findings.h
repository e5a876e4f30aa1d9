// `doctor`'s findings about certificates, tokens and security settings.
#pragma once

#include <vector>

#include "cli/doctor/diagnosis.h"

namespace pharos::agent {

void JudgeCredentials(const Evidence& seen, std::vector<Finding>& findings);
void JudgeSecurity(const Evidence& seen, std::vector<Finding>& findings);

}  // namespace pharos::agent
