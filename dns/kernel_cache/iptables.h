// Reads the rules of iptables-legacy, and the extensions that iptables-nft shares with it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/octets.h"
#include "dns/kernel_cache/firewall.h"

namespace pharos::dns {

// `info` is the extension's structure.
void AddMatchExtension(std::string_view name, uint32_t revision, Octets info,
                       std::vector<RuleTest>& tests);
// Null if it leaves the packet alone.
std::optional<FirewallRule::Action> ActionOfTargetExtension(std::string_view name);

// These need CAP_NET_ADMIN. The kernel does not announce changes of the legacy tables, but nearly
// every change alters their summary, which is cheap to read.
std::string SummarizeLegacyTables();
absl::Status ReadLegacyTables(Firewall& firewall);

}  // namespace pharos::dns
