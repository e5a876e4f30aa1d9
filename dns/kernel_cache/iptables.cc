#include "dns/kernel_cache/iptables.h"

#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>
// These need the types above.
#include <linux/netfilter/xt_conntrack.h>
#include <linux/netfilter/xt_multiport.h>
#include <linux/netfilter/xt_tcpudp.h>
#include <linux/netfilter_ipv4/ip_tables.h>
#include <linux/netfilter_ipv6/ip6_tables.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <initializer_list>
#include <type_traits>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/files/file.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"

namespace pharos::dns {
namespace {

// Bytes that are missing read as 0.
template <typename T>
T StructAt(Octets bytes, size_t at = 0) {
  T value{};
  if (at < bytes.size()) std::memcpy(&value, &bytes[at], std::min(sizeof value, bytes.size() - at));
  return value;
}

bool IsAmong(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

RuleTest::Range PortRange(uint16_t first, uint16_t last) {
  return {RuleTest::Port(first), RuleTest::Port(last)};
}

RuleTest ReadMultiport(const xt_multiport_v1& info) {
  if (info.flags == XT_MULTIPORT_EITHER) return {};
  RuleTest test{.field = info.flags == XT_MULTIPORT_SOURCE ? RuleTest::kSourcePort
                                                           : RuleTest::kDestinationPort,
                .is_negated = info.invert != 0};
  const int count = std::min<int>(info.count, XT_MULTI_PORTS);
  for (int i = 0; i < count; ++i) {
    const uint16_t first = info.ports[i];
    if (info.pflags[i] != 0 && i + 1 < count) ++i;
    test.ranges.push_back(PortRange(first, info.ports[i]));
  }
  return test;
}

RuleTest::Field FieldOfConntrack(const xt_conntrack_mtinfo2& info) {
  if ((info.match_flags &
       (XT_CONNTRACK_EXPIRES | XT_CONNTRACK_ORIGSRC_PORT | XT_CONNTRACK_REPLDST_PORT)) != 0) {
    return RuleTest::kPerPacket;
  }
  const bool is_of_state =
      (info.match_flags & ~(XT_CONNTRACK_STATE | XT_CONNTRACK_STATE_ALIAS)) == 0 &&
      (info.state_mask & (XT_CONNTRACK_STATE_SNAT | XT_CONNTRACK_STATE_DNAT)) == 0;
  return is_of_state ? RuleTest::kState : RuleTest::kTranslation;
}

struct LegacyTable {
  bool is_v4;
  std::string name;
  Socket socket;  // Any socket of the family will do.
  ipt_getinfo info = {};

  int level() const { return is_v4 ? int{IPPROTO_IP} : int{IPPROTO_IPV6}; }
  std::string program() const { return is_v4 ? "iptables-legacy" : "ip6tables-legacy"; }
};

// Asking for a table creates it, so this asks only for those in use. Their list is for root alone;
// for other users, a loaded module has to do.
absl::StatusOr<std::vector<LegacyTable>> ListLegacyTables() {
  std::vector<LegacyTable> tables;
  for (const bool is_v4 : {true, false}) {
    const std::string prefix = is_v4 ? "ip" : "ip6";
    const absl::StatusOr<std::string> names =
        ReadFile(absl::StrCat("/proc/self/net/", prefix, "_tables_names"), 4096);
    for (const char* const name : {"raw", "mangle", "nat", "filter", "security"}) {
      if (names.ok()
              ? !absl::StrContains(*names, name)
              : access(absl::StrCat("/sys/module/", prefix, "table_", name, "/initstate").c_str(),
                       F_OK) != 0) {
        continue;
      }
      LegacyTable table{is_v4, name,
                        Socket(socket(is_v4 ? AF_INET : AF_INET6, SOCK_DGRAM | SOCK_CLOEXEC, 0))};
      table.name.copy(table.info.name, sizeof table.info.name - 1);
      socklen_t size = sizeof table.info;
      if (getsockopt(table.socket.fd(), table.level(), IPT_SO_GET_INFO, &table.info, &size) == 0) {
        tables.push_back(std::move(table));
      } else if (errno != ENOENT) {
        return absl::ErrnoToStatus(errno, table.program());
      }
    }
  }
  return tables;
}

// The mask covers the name's final zero unless the name ends in `+`.
void AddInterfaceTest(RuleTest::Field field, const char* name, const unsigned char* mask,
                      bool is_negated, std::vector<RuleTest>& tests) {
  const std::string start(name, static_cast<size_t>(std::find(mask, mask + IFNAMSIZ, 0) - mask));
  if (!start.empty()) tests.push_back({field, {{start, start}}, is_negated});
}

// For ipt_ip and ip6t_ip6, whose inversion flags have the same values.
template <typename Head>
std::vector<RuleTest> ReadHeadTests(const Head& head) {
  const auto text = [](const auto& address) {
    return std::string(reinterpret_cast<const char*>(&address), sizeof address);
  };
  const auto is_all = [&](const auto& mask, char byte) {
    return text(mask) == std::string(sizeof mask, byte);
  };
  std::vector<RuleTest> tests;
  if (head.proto != 0) {
    const std::string protocol(1, static_cast<char>(head.proto));
    tests.push_back(
        {RuleTest::kProtocol, {{protocol, protocol}}, (head.invflags & XT_INV_PROTO) != 0});
  }
  AddInterfaceTest(RuleTest::kInputName, head.iniface, head.iniface_mask,
                   (head.invflags & IPT_INV_VIA_IN) != 0, tests);
  AddInterfaceTest(RuleTest::kOutputName, head.outiface, head.outiface_mask,
                   (head.invflags & IPT_INV_VIA_OUT) != 0, tests);
  if (is_all(head.dmsk, '\xff')) {
    tests.push_back({RuleTest::kDestination,
                     {{text(head.dst), text(head.dst)}},
                     (head.invflags & IPT_INV_DSTIP) != 0});
  }
  const bool is_for_fragments = std::is_same_v<Head, ipt_ip> && (head.flags & IPT_F_FRAG) != 0;
  if (!is_all(head.smsk, 0) || !is_all(head.dmsk, 0) || is_for_fragments) {
    tests.push_back({RuleTest::kPerClient});
  }
  return tests;
}

// The head of a match or a target.
struct Extension {
  explicit Extension(Octets bytes) {
    const auto user = StructAt<decltype(xt_entry_match::u.user)>(bytes);
    size = std::clamp<size_t>(user.match_size, std::min(sizeof(xt_entry_match), bytes.size()),
                              bytes.size());
    name.assign(user.name, strnlen(user.name, sizeof user.name));
    revision = user.revision;
    info = bytes.first(size).subspan(std::min(size, sizeof(xt_entry_match)));
  }

  size_t size;
  std::string name;
  uint8_t revision;
  Octets info;
};

// A chain's key ends in the offset of its first rule, which is also what a jump names.
template <typename Entry, typename Head>
void ReadLegacyRules(const LegacyTable& table, Octets entries, int goto_flag, Firewall& firewall) {
  constexpr std::array<const char*, NF_INET_NUMHOOKS> kNames = {"PREROUTING", "INPUT", "FORWARD",
                                                                "OUTPUT", "POSTROUTING"};
  const auto key = [&](size_t at) {
    return absl::StrCat(table.program(), " ", table.name, " ", at);
  };
  const auto add_chain = [&](size_t at, const std::string& name) {
    return &(firewall[key(at)] = {
                 absl::StrCat("chain ", name, " of ", table.program(), " table ", table.name),
                 absl::StrCat(table.program(), " -t ", table.name, " -S")});
  };
  FirewallChain* chain = nullptr;
  for (size_t at = 0, next = 0; at + sizeof(Entry) <= entries.size(); at = next) {
    const auto target_at = StructAt<uint16_t>(entries, at + offsetof(Entry, target_offset));
    next = at + StructAt<uint16_t>(entries, at + offsetof(Entry, next_offset));
    if (target_at < sizeof(Entry) || next <= at + target_at || next > entries.size()) return;
    const Octets entry = entries.subspan(at, next - at);
    for (uint32_t hook = 0; hook < NF_INET_NUMHOOKS; ++hook) {
      if ((table.info.valid_hooks >> hook & 1) == 0 || table.info.hook_entry[hook] != at) continue;
      chain = add_chain(at, kNames[hook]);
      chain->hook = FirewallChain::HookOf(hook);
      chain->is_nat = table.name == "nat";
      chain->precedes_tracking = table.name == "raw";
    }
    const Extension target(entry.subspan(target_at));
    if (target.name == XT_ERROR_TARGET) {  // It heads a user's chain, or ends the table.
      const std::string_view name = AsText(target.info);
      chain = add_chain(next, std::string(name.substr(0, name.find('\0'))));
      continue;
    }
    const auto head = StructAt<Head>(entry);
    FirewallRule rule{.tests = ReadHeadTests(head)};
    for (Octets rest = entry.first(target_at).subspan(sizeof(Entry)); !rest.empty();) {
      const Extension match(rest);
      AddMatchExtension(match.name, match.revision, match.info, rule.tests);
      rest = rest.subspan(match.size);
    }
    std::optional<FirewallRule::Action> action;
    if (const int verdict = StructAt<int>(target.info);
        !target.name.empty()) {  // The standard target has no name.
      action = ActionOfTargetExtension(target.name);
    } else if (verdict < 0) {
      action = verdict == XT_RETURN        ? FirewallRule::kReturn
               : verdict == -NF_ACCEPT - 1 ? FirewallRule::kAccept
               : verdict == -NF_DROP - 1   ? FirewallRule::kDrop
                                           : FirewallRule::kUnknown;
    } else if (static_cast<size_t>(verdict) != next) {
      action = (head.flags & goto_flag) != 0 ? FirewallRule::kGoto : FirewallRule::kJump;
      rule.target = key(static_cast<size_t>(verdict));
    }
    if (!action || chain == nullptr) continue;
    rule.action = *action;
    // The last rule of a built-in chain is its policy.
    if (rule.tests.empty()) chain->drops = rule.action == FirewallRule::kDrop;
    chain->rules.push_back(std::move(rule));
  }
}

}  // namespace

void AddMatchExtension(std::string_view name, uint32_t revision, Octets info,
                       std::vector<RuleTest>& tests) {
  if (name == "udp") {
    const auto udp = StructAt<xt_udp>(info);
    tests.push_back({RuleTest::kSourcePort,
                     {PortRange(udp.spts[0], udp.spts[1])},
                     (udp.invflags & XT_UDP_INV_SRCPT) != 0});
    tests.push_back({RuleTest::kDestinationPort,
                     {PortRange(udp.dpts[0], udp.dpts[1])},
                     (udp.invflags & XT_UDP_INV_DSTPT) != 0});
  } else if (name == "multiport") {
    tests.push_back(ReadMultiport(StructAt<xt_multiport_v1>(info)));
  } else if (name == "conntrack" && revision >= 2) {
    tests.push_back({FieldOfConntrack(StructAt<xt_conntrack_mtinfo2>(info))});
  } else if (name == "state") {
    tests.push_back({RuleTest::kState});
  } else if (name == "connmark") {
    tests.push_back({RuleTest::kTranslation});
  } else if (IsAmong(name, {"addrtype", "cgroup", "devgroup", "iprange", "mac", "mark", "owner",
                            "physdev", "pkttype", "policy", "rpfilter", "rt", "set", "socket"})) {
    tests.push_back({RuleTest::kPerClient});
  } else if (!IsAmong(name, {"comment", "nfacct"})) {
    tests.push_back({RuleTest::kPerPacket});
  }
}

std::optional<FirewallRule::Action> ActionOfTargetExtension(std::string_view name) {
  if (IsAmong(name, {"AUDIT", "CHECKSUM", "LOG", "NFLOG", "TRACE"})) return std::nullopt;
  if (IsAmong(name, {"CONNMARK", "DNAT", "MARK", "REDIRECT"})) return FirewallRule::kChange;
  if (IsAmong(name, {"CT", "NOTRACK"})) return FirewallRule::kUntrack;
  if (IsAmong(name, {"NETMAP", "SNAT"})) return FirewallRule::kSourceNat;
  if (name == "MASQUERADE") return FirewallRule::kMasquerade;
  return name == "REJECT" ? FirewallRule::kDrop : FirewallRule::kUnknown;
}

std::string SummarizeLegacyTables() {
  const absl::StatusOr<std::vector<LegacyTable>> tables = ListLegacyTables();
  if (!tables.ok()) return tables.status().ToString();
  std::string summary;
  for (const LegacyTable& table : *tables) {
    summary.append(reinterpret_cast<const char*>(&table.info), sizeof table.info);
  }
  return summary;
}

absl::Status ReadLegacyTables(Firewall& firewall) {
  ASSIGN_OR_RETURN(const std::vector<LegacyTable> tables, ListLegacyTables());
  for (const LegacyTable& table : tables) {
    static_assert(sizeof(ipt_get_entries) == sizeof(ip6t_get_entries));
    std::vector<uint8_t> request(sizeof(ipt_get_entries) + table.info.size);
    std::ranges::copy(table.name, request.begin());
    std::memcpy(&request[offsetof(ipt_get_entries, size)], &table.info.size,
                sizeof table.info.size);
    auto size = static_cast<socklen_t>(request.size());
    if (getsockopt(table.socket.fd(), table.level(), IPT_SO_GET_ENTRIES, request.data(), &size) !=
        0) {
      return absl::ErrnoToStatus(errno, table.program());
    }
    const Octets entries = Octets(request).subspan(offsetof(ipt_get_entries, entrytable));
    if (table.is_v4) {
      ReadLegacyRules<ipt_entry, ipt_ip>(table, entries, IPT_F_GOTO, firewall);
    } else {
      ReadLegacyRules<ip6t_entry, ip6t_ip6>(table, entries, IP6T_F_GOTO, firewall);
    }
  }
  return absl::OkStatus();
}

}  // namespace pharos::dns
