// Finds out whether a firewall treats all DNS queries of one client alike. Only then does a
// response from the socket show what would happen to those that the kernel cache answers. It does
// not find out what the firewall does with them. No I/O.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "dns/bpf/cache_types.h"

namespace pharos::dns {

struct RuleTest {
  // From here to kOutputIndex, a test can have ranges.
  enum Field : uint8_t {
    kProtocol,
    kSourcePort,
    kDestinationPort,
    kDestination,
    kInputName,
    kOutputName,
    kInputIndex,
    kOutputIndex,
    kPerClient,    // Anything that the addresses, the server's port and the interface determine.
    kState,        // Of connection tracking.
    kTranslation,  // What NAT or earlier rules have done with the flow.
    kPerPacket,    // A rate, a length, the time, chance, and all that we do not know.
  };
  // Inclusive, and compared with as many bytes of the field as they have. Ports are big-endian.
  using Range = std::pair<std::string, std::string>;

  static std::string Port(uint16_t port) {
    return {static_cast<char>(port >> 8), static_cast<char>(port)};
  }

  Field field = kPerPacket;
  std::vector<Range> ranges = {};  // Empty: not known.
  bool is_negated = false;
};

struct FirewallRule {
  enum Action : uint8_t {
    kAccept,
    kDrop,
    kJump,
    kGoto,
    kReturn,
    kChange,  // Of a mark or of the destination.
    kMasquerade,
    kSourceNat,
    kUntrack,  // Or a change of the zone.
    kUnknown,
  };

  std::vector<RuleTest> tests = {};
  Action action = kUnknown;
  std::string target = {};  // The key of a chain.
};

struct FirewallChain {
  enum Hook : uint8_t { kNone, kIngress, kPrerouting, kInput, kOutput, kPostrouting };

  // Of an NF_INET_ or NF_BR_ constant.
  static Hook HookOf(uint32_t number) {
    constexpr std::array kHooks = {kPrerouting, kInput, kNone, kOutput, kPostrouting, kIngress};
    return number < kHooks.size() ? kHooks[number] : kNone;
  }

  std::string description;   // Such as `chain input of table inet filter`.
  std::string show_command;  // For a shell.
  Hook hook = kNone;         // kNone also for forwarded packets.
  bool is_nat = false;
  bool is_of_bridges = false;
  bool precedes_tracking = false;
  bool drops = false;       // Its policy.
  std::string device = {};  // Empty: any.
  std::vector<FirewallRule> rules = {};
};

using Firewall = std::map<std::string, FirewallChain>;

// Where queries arrive.
struct FirewallPath {
  bool is_loopback = false;
  // Of the interfaces and of their bridges.
  std::set<std::string> names = {};
  std::set<int> indexes = {};
  std::set<uint16_t> ports = {};  // That the agent listens on.
};

struct FirewallVerdict {
  // Why the cache must not answer, and the chain to blame; or empty and null.
  std::string doubt = {};
  const FirewallChain* chain = nullptr;
  // Otherwise, the client ports that no rule tells apart,
  uint16_t first_port = 1024, last_port = UINT16_MAX;
  CacheSourceNat source_nat = kCacheNoSourceNat;
  // and the destinations, as bytes, that NAT does not always translate in the same way.
  std::set<std::string> balanced = {};

  // Whether it leaves out some of the ports that Linux gives to clients by default.
  bool LacksEphemeralPorts() const;
};

FirewallVerdict JudgeFirewall(const Firewall& firewall, const FirewallPath& path);

}  // namespace pharos::dns
