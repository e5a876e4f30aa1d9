// How the agent chose between the two addresses of a container's instance, and the rule that tests
// them (docs/decisions/0060-the-address-of-a-program.md). No I/O.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "absl/time/time.h"

namespace pharos::agent {

struct Placement {
  // The numbers are stored.
  enum class State : uint8_t {
    kGuessed = 0,
    kAnswered = 2,
    kConfigured = 4,  // By grpc_config.use_container_addresses.
  };

  bool IsSameContainer(const Placement& other) const {
    return own == other.own && host == other.host;
  }
  bool operator==(const Placement&) const = default;

  std::string own;   // The container's address.
  std::string host;  // Its host's. Empty: the node's.
  State state = State::kGuessed;
};

using Placements = std::map<std::string, Placement>;  // By instance ID in lower case.

// Says why an instance has `address`, which the program has not set.
std::string ExplainPlacement(const Placement& placement, const std::string& address, uint32_t port);

// Decides between the two addresses from the results of connections to the port.
class PortTest {
 public:
  enum class Side : uint8_t { kHost, kOwn };
  enum class Reply : uint8_t { kAccepted, kRefused, kNone };
  // kLater and kDecided end a round.
  enum class Next : uint8_t { kAtOnce, kSoon, kLater, kDecided };

  explicit PortTest(Side preferred = Side::kHost) : preferred_(preferred) {}

  // Where to connect next.
  Side side() const { return side_; }
  Next OnReply(Reply reply);
  // The result so far.
  Side best() const { return has_other_accepted_ ? other() : preferred_; }

 private:
  Side other() const { return preferred_ == Side::kHost ? Side::kOwn : Side::kHost; }

  Side preferred_, side_ = Side::kHost;
  bool has_other_accepted_ = false, has_own_refused_ = false;  // At the last connection there.
};

// Makes the connections of PortTests. Its callbacks run in a later turn of the loop.
class PortTester {
 public:
  struct Target {
    std::string host, own;  // IP addresses. An empty one counts as silent.
    uint16_t port = 0;
    PortTest::Side preferred = PortTest::Side::kHost;
    std::function<bool()> is_wanted;  // Asked before each connection; false ends the test.
    std::function<void(PortTest::Next, PortTest::Side best)> on_reply;
  };

  virtual ~PortTester() = default;
  // Replaces the test of that name.
  virtual void Start(const std::string& name, Target target) = 0;
  virtual void After(absl::Duration delay, std::function<void()> then) = 0;
};

}  // namespace pharos::agent
