// `doctor`'s findings about the servers of a datacenter and their elections.
#pragma once

#include <vector>

#include "cli/doctor/diagnosis.h"

namespace pharos::agent {

void JudgeBootstrap(const Evidence& seen, std::vector<Finding>& findings);
void JudgeServers(const Evidence& seen, std::vector<Finding>& findings);
// Whether there is no leader, and too few voters are up for one. JudgeServers reports that.
bool MissesQuorum(const Evidence& seen);
// For any other lack of a leader.
Finding NoLeaderFinding(const Evidence& seen);

}  // namespace pharos::agent
