// Whether `pharos import` keeps the copies in this cluster up to date.
#pragma once

#include <nlohmann/json.hpp>
#include <vector>

#include "cli/client/api_client.h"
#include "cli/doctor/diagnosis.h"

namespace pharos::agent {

// Asks a server, unless `self`, the agent's answer to /v1/agent/self, shows a fault that prevents
// that. The findings have the names in kv/import_faults.h.
std::vector<Finding> FindImportFindings(const ApiClient& client, const nlohmann::json& self);

}  // namespace pharos::agent
