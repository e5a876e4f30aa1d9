#include "config/build_xdp.h"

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

// With `allows_prefix`, a name may end in `*`.
std::vector<std::string> ReadInterfaces(const Settings& settings, const Config& config,
                                        const char* key, bool allows_prefix) {
  std::vector<std::string> names, interfaces;
  settings.Read(key, names);
  for (const std::string& name : names) {
    const bool is_prefix = allows_prefix && name.ends_with('*');
    if (!IsInterfaceName(is_prefix ? name.substr(0, name.size() - 1) : name)) {
      settings.Problem(
          key,
          absl::StrFormat("%s has \"%s\"; expected the name of a network interface, such as %s",
                          key, absl::CHexEscape(name),
                          allows_prefix ? R"("lo", "docker0" or "cali*")" : R"("eth0")"));
    } else if (std::ranges::find(interfaces, name) == interfaces.end()) {
      interfaces.push_back(name);
    }
  }
  if (!names.empty() && config.ports.AllDns().empty()) {
    settings.Problem(key, absl::StrFormat("%s is set, but ports.dns is off", key));
  }
  return interfaces;
}

}  // namespace

void BuildKernelCache(const Settings& settings, Config& config) {
  using Options = dns::KernelCacheOptions;
  Options& options = config.dns.kernel_cache;
  options.interfaces = ReadInterfaces(settings, config, "dns_config.kernel_cache", true);
  settings.ReadInt("dns_config.kernel_cache_bytes", Options::kBytesMin, Options::kBytesMax,
                   options.bytes);
}

void BuildXdp(const Settings& settings, Config& config) {
  dns::XdpOptions& options = config.dns.xdp;
  options.interfaces = ReadInterfaces(settings, config, "dns_config.xdp", false);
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
