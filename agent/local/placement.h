// How the agent chose the address of an instance whose holder seems to be in a container, and the
// rule that corrects it (docs/decisions/0060-the-address-of-a-program.md). No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>

namespace pharos::agent {

struct Placement {
  // The numbers are stored.
  enum class State : uint8_t {
    kGuessed = 0,
    kInherited = 1,  // The lease had `own` before, and keeps it if the port answers there.
    kAnswered = 2,
    kExplicit = 3,    // The program has set the address.
    kConfigured = 4,  // By grpc_config.use_container_addresses.
  };

  std::string own;   // The container's address.
  std::string host;  // Its host's. Empty: the node's.
  bool has_default_id = false;
  State state = State::kGuessed;

  bool is_final() const { return state >= State::kAnswered; }
  bool operator==(const Placement&) const = default;
};

using Placements = std::map<std::string, Placement>;  // By instance ID in lower case.

nlohmann::json PlacementJson(const Placement& placement);
std::optional<Placement> ParsePlacement(nlohmann::json stored);
// Says why an instance has `address`, which the program has not set.
std::string ExplainPlacement(const Placement& placement, const std::string& address, uint32_t port);

// Decides between the two addresses from the results of connections to the port.
class PortTest {
 public:
  enum class Side : uint8_t { kHost, kOwn };
  enum class Reply : uint8_t { kAccepted, kRefused, kNone };
  enum class Next : uint8_t { kAtOnce, kSoon, kLater, kDecided };

  explicit PortTest(Side preferred) : preferred_(preferred), side_(preferred) {}

  // Where to connect next or, after kDecided, the result.
  Side side() const { return side_; }
  Next OnReply(Reply reply);

 private:
  Side preferred_, side_;
  bool has_other_accepted_ = false;  // In the round before.
};

}  // namespace pharos::agent
