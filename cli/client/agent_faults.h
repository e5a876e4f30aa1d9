// The faults and cause codes in a response of /v1/agent/self.
#pragma once

#include <nlohmann/json.hpp>
#include <set>
#include <string>

#include "base/log/fault.h"

namespace pharos::agent {

// A fault whose code this program does not know is of FaultKind::kUnknown.
Faults FaultsOf(const nlohmann::json& self);
// See base/log/cause_code.h.
std::set<std::string> CauseCodesOf(const nlohmann::json& self);

}  // namespace pharos::agent
