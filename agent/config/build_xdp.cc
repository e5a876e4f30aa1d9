#include "agent/config/build_xdp.h"

#include <net/if.h>

#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/ip_address.h"

namespace pharos::agent {
namespace {

// The kernel's rule. Addresses, lists and patterns are also refused, as they are likely mistakes.
bool IsInterfaceName(const std::string& name) {
  const auto allowed = [](char c) {
    return absl::ascii_isgraph(c) && !absl::StrContains("/:,*", c);
  };
  return !name.empty() && name.size() < IFNAMSIZ && name != "." && name != ".." &&
         std::ranges::all_of(name, allowed) && !IpAddress::Parse(name);
}

}  // namespace

void BuildXdp(const Settings& settings, Config& config) {
  dns::XdpOptions& options = config.dns.xdp;
  std::vector<std::string> names;
  settings.Read("dns_config.xdp", names);
  for (const std::string& name : names) {
    if (!IsInterfaceName(name)) {
      settings.Problem("dns_config.xdp",
                       absl::StrFormat("dns_config.xdp has \"%s\"; expected the name of a network "
                                       "interface, such as \"eth0\"",
                                       absl::CHexEscape(name)));
    } else if (std::ranges::find(options.interfaces, name) == options.interfaces.end()) {
      options.interfaces.push_back(name);
    }
  }
  if (!names.empty() && config.ports.AllDns().empty()) {
    settings.Problem("dns_config.xdp", "dns_config.xdp is set, but ports.dns is off");
  }
  std::string mode = "auto";
  settings.Read("dns_config.xdp_mode", mode);
  if (mode == "copy") {
    options.mode = dns::XdpMode::kCopy;
  } else if (mode == "generic") {
    options.mode = dns::XdpMode::kGeneric;
  } else if (mode != "auto") {
    settings.Problem(
        "dns_config.xdp_mode",
        absl::StrFormat("dns_config.xdp_mode is \"%s\"; expected auto, copy or generic", mode));
  }
}

}  // namespace pharos::agent
