#include "registry/named_ports.h"

#include <algorithm>
#include <set>
#include <string>

#include "absl/strings/str_format.h"
#include "base/text/utf8.h"
#include "registry/command.h"
#include "registry/records/records.h"

namespace pharos::registry {

absl::StatusOr<int> DefaultPort(const std::vector<NamedPort>& ports, int port) {
  if (ports.empty()) return port;
  std::set<std::string> names;
  for (const NamedPort& each : ports) {
    const bool is_named = !each.name.empty() && each.name.size() <= kNameBytesMax;
    if (!is_named || !names.insert(LowerCase(each.name)).second) {
      return absl::InvalidArgumentError(
          absl::StrFormat("Ports has the name \"%s\"; expected unique names of 1 to %d bytes",
                          ToUtf8(each.name, 64), kNameBytesMax));
    }
    if (each.port < 1 || each.port > UINT16_MAX) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "port \"%s\" is %d; expected a port from 1 to 65535", ToUtf8(each.name), each.port));
    }
  }
  const auto defaults = std::ranges::count(ports, true, &NamedPort::is_default);
  if (defaults != 1 || ports.size() > kTagsMax) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Ports has %d entries, %d of them with Default set; expected at most %d, "
                        "and exactly one default",
                        ports.size(), defaults, kTagsMax));
  }
  const int found = std::ranges::find(ports, true, &NamedPort::is_default)->port;
  // Reads return both, and may be sent back.
  if (port == 0 || port == found) return found;
  return absl::InvalidArgumentError(absl::StrFormat(
      "Port is %d and the default in Ports is %d; expected either Port or Ports", port, found));
}

const NamedPort* FindPort(const Service& service, std::string_view name) {
  for (const NamedPort& port : service.details->ports) {
    if (CompareIgnoringCase(port.name, name) == 0) return &port;
  }
  return nullptr;
}

std::vector<NamedPort> PortsOf(const catalog::v1::Service& service) {
  std::vector<NamedPort> ports;
  for (const catalog::v1::NamedPort& port : service.ports()) {
    ports.push_back({port.name(), static_cast<int>(port.port()), port.is_default()});
  }
  return ports;
}

void SetPorts(const std::vector<NamedPort>& ports, catalog::v1::Service& service) {
  for (const NamedPort& port : ports) {
    catalog::v1::NamedPort& added = *service.add_ports();
    added.set_name(port.name);
    added.set_port(static_cast<uint32_t>(port.port));
    added.set_is_default(port.is_default);
  }
}

}  // namespace pharos::registry
