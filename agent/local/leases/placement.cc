#include "agent/local/leases/placement.h"

#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::agent {

std::string ExplainPlacement(const Placement& placement, const std::string& address,
                             uint32_t port) {
  const std::string whose = address == placement.own
                                ? "the program's own address"
                                : "the host of the program at " + placement.own;
  if (placement.state == Placement::State::kConfigured)
    return whose + ", because grpc_config.use_container_addresses is false";
  if (placement.state == Placement::State::kAnswered)
    return absl::StrFormat("%s, because port %d answered there", whose, port);
  return absl::StrFormat(
      "%s; this is a guess, as %s. To choose, set PHAROS_SERVICE_ADDRESS for the program", whose,
      port == 0 ? "it has no port" : absl::StrFormat("TCP port %d has not answered there", port));
}

PortTest::Next PortTest::OnReply(Reply reply) {
  const bool is_accepted = reply == Reply::kAccepted;
  if (side_ == Side::kOwn) has_own_refused_ = reply == Reply::kRefused;
  if (side_ == preferred_) {
    // A firewall may hide the host's port from the agent alone, so silence there proves nothing.
    if (is_accepted || (side_ == Side::kHost && reply == Reply::kNone)) {
      has_other_accepted_ = false;
      return is_accepted ? Next::kDecided : Next::kLater;
    }
    side_ = other();
    return Next::kAtOnce;
  }
  side_ = preferred_;
  // The program may start or stop listening between two connections. So the other address has to
  // accept one both before and after a failure at the preferred address.
  const bool had_accepted = std::exchange(has_other_accepted_, is_accepted);
  if (!is_accepted) return Next::kLater;
  if (!had_accepted) return Next::kSoon;
  // The host may be a proxy in front of a program that has yet to listen.
  return has_own_refused_ ? Next::kLater : Next::kDecided;
}

}  // namespace pharos::agent
