#include "agent/local/placement.h"

#include <nlohmann/json.hpp>

#include "absl/strings/str_format.h"

namespace pharos::agent {

nlohmann::json PlacementJson(const Placement& placement) {
  return {{"own", placement.own},
          {"host", placement.host},
          {"default_id", placement.has_default_id},
          {"state", placement.state}};
}

std::optional<Placement> ParsePlacement(nlohmann::json stored) {
  if (!stored.is_object() || !stored["own"].is_string() || !stored["host"].is_string() ||
      !stored["default_id"].is_boolean() || !stored["state"].is_number_unsigned() ||
      stored["state"] > Placement::State::kConfigured) {
    return std::nullopt;
  }
  return Placement{stored["own"], stored["host"], stored["default_id"], stored["state"]};
}

std::string ExplainPlacement(const Placement& placement, const std::string& address,
                             uint32_t port) {
  const std::string whose = address == placement.own
                                ? "the program's own address"
                                : "the host of the program at " + placement.own;
  if (placement.state == Placement::State::kConfigured)
    return whose + ", because grpc_config.use_container_addresses is false";
  if (placement.is_final())
    return absl::StrFormat("%s, because port %d answered there", whose, port);
  return absl::StrFormat(
      "%s; this is a guess, as %s. To choose, set PHAROS_SERVICE_ADDRESS for the program", whose,
      port == 0 ? "it has no port" : absl::StrFormat("TCP port %d has not answered there", port));
}

PortTest::Next PortTest::OnReply(Reply reply) {
  const bool is_accepted = reply == Reply::kAccepted;
  // The program may start or stop listening between two connections. So the other address has to
  // accept one both before and after a failure at the preferred address.
  if (is_accepted && (side_ == preferred_ || has_other_accepted_)) return Next::kDecided;
  // A firewall may hide the host's port from the agent alone, so silence there proves nothing.
  if (side_ == preferred_ && (reply == Reply::kRefused || side_ == Side::kOwn)) {
    side_ = side_ == Side::kHost ? Side::kOwn : Side::kHost;
    return Next::kAtOnce;
  }
  side_ = preferred_;
  has_other_accepted_ = is_accepted;
  return is_accepted ? Next::kSoon : Next::kLater;
}

}  // namespace pharos::agent
