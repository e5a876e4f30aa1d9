#include "rpc/requests/default_id.h"

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/sockets/ip_address.h"
#include "rpc/requests/validate.h"

namespace pharos::rpc {
namespace {

ChosenId ChooseDefaultId(const std::string& service, uint32_t port, const HolderPlace& place) {
  const bool is_on_bridge = place.kind == HolderPlace::Kind::kBridge;
  const std::string at_own = absl::StrCat(service, "@", place.own);
  if (!is_on_bridge && place.container.empty()) return {at_own};
  const std::string host = place.host.value_or("");
  const std::string by_address = is_on_bridge ? IdOnBridge(service, port, place.own, host) : at_own;
  ChosenId chosen = {
      place.container.empty() ? by_address : service + "@" + place.container, {at_own}, by_address};
  if (is_on_bridge) chosen.aliases.push_back(by_address);
  if (!host.empty()) {
    chosen.aliases.push_back(absl::StrCat(service, "@", host));
    chosen.aliases.push_back(absl::StrCat(service, "@", host, ":", port));
  } else if (is_on_bridge && !place.is_fallback) {
    chosen.aliases.push_back(service);
  }
  return chosen;
}

}  // namespace

std::string IdOnBridge(const std::string& service, uint32_t port, const std::string& own,
                       const std::string& host) {
  // Every host has the same container addresses.
  if (host.empty()) return absl::StrCat(service, "@", own, ":", port);
  return absl::StrCat(service, "@", host, ":", port, "@", own);
}

ChosenId ChooseId(const discovery::v1::InstanceSpec& instance, const HolderPlace& place) {
  const std::string &name = IdOf(instance), &service = instance.service();
  if (absl::EqualsIgnoreCase(name, service) && instance.address().empty()) {
    if (place.kind == HolderPlace::Kind::kAgentsHost) return {name};
    return ChooseDefaultId(service, instance.port(), place);
  }
  if (place.container.empty() || !name.starts_with(service + "@")) return {name};
  // Libraries name an instance SERVICE@ADDRESS at a fallback agent, and the further ports of a
  // service SERVICE@ADDRESS:PORT@OWN. Those addresses do not identify a container.
  if (place.is_fallback && name == service + "@" + instance.address())
    return {service + "@" + place.container, {name}};
  const std::string front = name.substr(0, name.rfind('@') + 1);
  if (absl::EndsWith(front, absl::StrCat(":", instance.port(), "@")) &&
      IpAddress::Parse(name.substr(front.size()))) {
    return {front + place.container, {name}, name};
  }
  return {name};
}

}  // namespace pharos::rpc
