// The faults and cause codes in a response of /v1/agent/self, from an agent of any version. This is
// the only place that recognizes them by their text, as is needed for agents before 0.6.0.
#pragma once

#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <string_view>

#include "base/fault.h"

namespace pharos::agent {

// No agent reports these. They stand for what another agent, which may be Consul, has said.
inline constexpr char kCauseJoinRejected[] = "join-rejected";
inline constexpr char kCauseLeaderElsewhere[] = "leader-elsewhere";

Faults FaultsOf(const nlohmann::json& self);
// The inverse of Fault::title().
Fault FaultOfTitle(std::string_view title);
// See base/cause_code.h.
std::set<std::string> CauseCodesOf(const nlohmann::json& self);

}  // namespace pharos::agent
