#include "config/keys/default_address.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "absl/strings/str_format.h"

namespace pharos::agent {
namespace {

std::optional<IpAddress> FindForwardableV6(const InterfaceList& interfaces) {
  for (const InterfaceList& list : {PublicInterfaces(interfaces, AddressUse::kAdvertised),
                                    PrivateInterfaces(interfaces, AddressUse::kAdvertised)}) {
    for (const InterfaceAddress& each : list) {
      if (each.address.is_v6()) return each.address;
    }
  }
  return std::nullopt;
}

std::vector<IpAddress> FindV4(const InterfaceList& interfaces, bool (*fits)(const IpAddress&)) {
  std::vector<IpAddress> found;
  for (const InterfaceAddress& each : interfaces) {
    if (each.up && each.address.is_v4() && fits(each.address)) found.push_back(each.address);
  }
  return found;
}

}  // namespace

void ChooseDefaultAddress(const Settings& settings, Config& config) {
  const InterfaceList& interfaces = settings.machine().interfaces;
  const std::optional<IpAddress> v6 = FindForwardableV6(interfaces);
  if (v6 && config.bind_addr.is_v6()) {
    config.advertise_addr = *v6;
    return;
  }
  std::vector<IpAddress> v4 =
      FindV4(interfaces, [](const IpAddress& ip) { return ip.IsPrivate(); });
  if (v4.size() > 1) {
    settings.Problem("bind_addr",
                     "Multiple private IPv4 addresses found. Please configure one with 'bind' "
                     "and/or 'advertise'.");
  }
  if (v4.empty()) v4 = FindV4(interfaces, IsForwardable);
  if (!v4.empty()) {
    config.advertise_addr = v4.front();
    return;
  }
  config.is_advertise_addr_provisional = true;
  v4 = FindV4(interfaces, [](const IpAddress& ip) { return !ip.IsLoopback(); });
  config.advertise_addr = v6.value_or(v4.empty() ? IpAddress::V4({127, 0, 0, 1}) : v4.front());
  settings.Warn("", absl::StrFormat("No private IPv4 address found: advertising %s until %s; "
                                    "to choose an address, set advertise_addr",
                                    config.advertise_addr.ToString(),
                                    v6 ? "its interface has an IPv4 address"
                                       : "this machine has an address that others can reach"));
}

bool HasBetterDefaultAddress(const Config& config, const InterfaceList& interfaces) {
  if (!config.is_advertise_addr_provisional) return false;
  const auto own = std::ranges::find(interfaces, config.advertise_addr, &InterfaceAddress::address);
  return std::ranges::any_of(interfaces, [&](const InterfaceAddress& each) {
    if (!each.up || !IsForwardable(each.address)) return false;
    // An IPv6 address may work, so a new bridge for containers does not replace it.
    return !IsForwardable(config.advertise_addr) ||
           (each.address.is_v4() && own != interfaces.end() && own->name == each.name);
  });
}

}  // namespace pharos::agent
