// An agent's memory of its servers' ACL policy, in `acl-policy` of the data directory. The
// stored copy of the catalog is served before any server is reached, and the policy has to hold
// then.
#pragma once

#include <string>

#include "acl/access_control.h"

namespace pharos::agent {

// Both do without the file if `data_dir` is empty.
void LoadServersPolicy(const std::string& data_dir, acl::AccessControl& access);
void TakeServersPolicy(acl::Policy policy, const std::string& data_dir, acl::AccessControl& access);

}  // namespace pharos::agent
