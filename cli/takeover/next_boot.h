// Which agent a moved node starts at its next boot.
#pragma once

#include <cstdint>
#include <string>

#include "cli/takeover/agent_process.h"
#include "cli/takeover/takeover_context.h"

namespace pharos::agent {

struct NextBoot {
  enum class Agent : uint8_t { kPharos, kConsul, kNone, kUnknown };
  Agent agent = Agent::kPharos;
  std::string reason = {};
  std::string remedy = {};  // A command; empty if `pharos takeover` repairs it.

  bool is_wrong() const { return agent == Agent::kConsul || agent == Agent::kNone; }
  std::string Describe() const;
};

NextBoot FindNextBoot(const Journal& journal);

// Whether it is enabled, or another unit that is wants it.
bool StartsAtBoot(const std::string& unit);

// The unit that a repair may enable. Empty if there is none. A script may start an application too,
// so its unit counts only if it is named after the agent.
std::string UnitToEnable(const Journal& journal);

// Why systemd would refuse or skip a start of the unit; empty if nothing is known against it.
std::string FindStartObstacle(const std::string& unit);

}  // namespace pharos::agent
