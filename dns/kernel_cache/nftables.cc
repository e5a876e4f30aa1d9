#include "dns/kernel_cache/nftables.h"

#include <netinet/in.h>
// These need the types above.
#include <linux/if_ether.h>
#include <linux/netfilter.h>
#include <linux/netfilter/nf_tables.h>
#include <linux/netfilter/nf_tables_compat.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter_ipv4.h>
#include <netlink/errno.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/status_macros.h"
#include "base/text/shell_word.h"
#include "dns/kernel_cache/iptables.h"
#include "dns/xdp/netlink_message.h"

namespace pharos::dns {
namespace {

constexpr size_t kNftMessagesMax = 200'000;

using NftReply = NetlinkReply<nfgenmsg>;

uint32_t BigNumberOf(const nlattr* attribute) { return ntohl(NumberOf(attribute)); }

std::string DataOf(const nlattr* attribute) {
  return std::string(AsText(BytesOf(FindNested(attribute, NFTA_DATA_VALUE))));
}

NetlinkMessage NftRequest(int type, uint8_t family = NFPROTO_UNSPEC) {
  return NewRequest(NFNL_SUBSYS_NFTABLES << 8 | type, NLM_F_DUMP,
                    nfgenmsg{family, NFNETLINK_V0, 0});
}

absl::StatusOr<std::vector<NetlinkMessage>> Dump(Netlink& netlink, const NetlinkMessage& request) {
  std::vector<NetlinkMessage> replies;
  RETURN_IF_ERROR(netlink.AskFirewall(request.get(), [&replies](nlmsghdr* reply) {
    if (replies.size() <= kNftMessagesMax) replies.emplace_back(nlmsg_convert(reply));
  }));
  if (replies.size() <= kNftMessagesMax) return replies;
  return absl::ResourceExhaustedError(absl::StrCat("more than ", kNftMessagesMax, " rules"));
}

struct NftTable {
  uint8_t family;
  std::string name;

  std::string FamilyName() const {
    return family == NFPROTO_IPV4     ? "ip"
           : family == NFPROTO_IPV6   ? "ip6"
           : family == NFPROTO_BRIDGE ? "bridge"
           : family == NFPROTO_NETDEV ? "netdev"
           : family == NFPROTO_INET   ? "inet"
                                      : "arp";
  }
  // Of a chain or a set. It is also how `nft` names it.
  std::string Key(const std::string& member) const {
    return absl::StrCat(FamilyName(), " ", ShellWord(name), " ", ShellWord(member));
  }
};

void ReadChain(const NftReply& reply, Firewall& firewall) {
  const NftTable table{reply.header.nfgen_family, TextOf(reply.Find(NFTA_CHAIN_TABLE))};
  const std::string name = TextOf(reply.Find(NFTA_CHAIN_NAME)), key = table.Key(name);
  FirewallChain& chain = firewall[key] = {
      absl::StrCat("chain ", name, " of nftables table ", table.FamilyName(), " ", table.name),
      absl::StrCat("nft list chain ", key)};
  const nlattr* const hook = reply.Find(NFTA_CHAIN_HOOK);
  if (hook == nullptr || table.family == NFPROTO_ARP) return;
  const uint32_t number = BigNumberOf(FindNested(hook, NFTA_HOOK_HOOKNUM));
  chain.hook = FirewallChain::HookOf(number);
  if (table.family == NFPROTO_NETDEV) {
    chain.hook =
        number == NF_NETDEV_INGRESS ? FirewallChain::kIngress : FirewallChain::kPostrouting;
  }
  chain.is_nat = TextOf(reply.Find(NFTA_CHAIN_TYPE)) == "nat";
  chain.is_of_bridges = table.family == NFPROTO_BRIDGE;
  const auto priority = static_cast<int32_t>(BigNumberOf(FindNested(hook, NFTA_HOOK_PRIORITY)));
  chain.precedes_tracking =
      chain.hook == FirewallChain::kPrerouting && priority <= NF_IP_PRI_CONNTRACK;
  chain.drops = BigNumberOf(reply.Find(NFTA_CHAIN_POLICY)) == NF_DROP;
  chain.device = TextOf(FindNested(hook, NFTA_HOOK_DEV));  // Only if it has no other.
}

// An element of a set, with its verdict if the set is a map of verdicts.
struct NftElement {
  std::optional<RuleTest::Range> range;  // Null for the one that catches all other keys.
  FirewallRule::Action action = FirewallRule::kUnknown;
  std::string target = {};
  bool has_verdict = false;
};

NftElement ReadVerdict(const NftTable& table, const nlattr* data) {
  const nlattr* const verdict = FindNested(data, NFTA_DATA_VERDICT);
  const auto code = static_cast<int32_t>(BigNumberOf(FindNested(verdict, NFTA_VERDICT_CODE)));
  return {.range = {},
          .action = code == NF_ACCEPT    ? FirewallRule::kAccept
                    : code == NF_DROP    ? FirewallRule::kDrop
                    : code == NFT_JUMP   ? FirewallRule::kJump
                    : code == NFT_GOTO   ? FirewallRule::kGoto
                    : code == NFT_RETURN ? FirewallRule::kReturn
                                         : FirewallRule::kUnknown,
          .target = table.Key(TextOf(FindNested(verdict, NFTA_VERDICT_CHAIN))),
          .has_verdict = verdict != nullptr && code != NFT_CONTINUE && code != NFT_BREAK};
}

std::string Predecessor(std::string key) {
  for (auto byte = key.rbegin(); byte != key.rend(); ++byte) {
    *byte = static_cast<char>(static_cast<uint8_t>(*byte) - 1);
    if (*byte != '\xff') break;
  }
  return key;
}

absl::StatusOr<std::vector<NftElement>> ReadSet(Netlink& netlink, const NftTable& table,
                                                const std::string& name) {
  const NetlinkMessage request = NftRequest(NFT_MSG_GETSETELEM, table.family);
  PutAttribute(request, NFTA_SET_ELEM_LIST_TABLE, table.name.c_str(), table.name.size() + 1);
  PutAttribute(request, NFTA_SET_ELEM_LIST_SET, name.c_str(), name.size() + 1);
  ASSIGN_OR_RETURN(const std::vector<NetlinkMessage> replies, Dump(netlink, request));
  std::vector<NftElement> elements;
  std::set<std::string> ends;  // In a set of intervals, the first key after each.
  for (const NetlinkMessage& reply : replies) {
    const nlattr* const list = NftReply(nlmsg_hdr(reply.get())).Find(NFTA_SET_ELEM_LIST_ELEMENTS);
    for (const nlattr* const element : ListNested(list)) {
      const std::string key = DataOf(FindNested(element, NFTA_SET_ELEM_KEY));
      if ((BigNumberOf(FindNested(element, NFTA_SET_ELEM_FLAGS)) & NFT_SET_ELEM_INTERVAL_END) !=
          0) {
        ends.insert(key);
        continue;
      }
      elements.push_back(ReadVerdict(table, FindNested(element, NFTA_SET_ELEM_DATA)));
      if (!key.empty()) elements.back().range = {key, key};
    }
  }
  for (NftElement& element : elements) {
    if (!element.range || ends.empty()) continue;
    const auto end = ends.upper_bound(element.range->first);
    element.range->second =
        end == ends.end() ? std::string(element.range->first.size(), '\xff') : Predecessor(*end);
  }
  return elements;
}

RuleTest::Field FieldOfMeta(uint32_t key) {
  switch (key) {
    case NFT_META_L4PROTO:
      return RuleTest::kProtocol;
    case NFT_META_IIFNAME:
      return RuleTest::kInputName;
    case NFT_META_OIFNAME:
      return RuleTest::kOutputName;
    case NFT_META_IIF:
      return RuleTest::kInputIndex;
    case NFT_META_OIF:
      return RuleTest::kOutputIndex;
    case NFT_META_LEN:
    case NFT_META_PRIORITY:
    case NFT_META_SECMARK:
    case NFT_META_CPU:
    case NFT_META_PRANDOM:
      return RuleTest::kPerPacket;
    default:
      return key < NFT_META_TIME_NS ? RuleTest::kPerClient : RuleTest::kPerPacket;
  }
}

RuleTest::Field FieldOfCt(uint32_t key) {
  switch (key) {
    case NFT_CT_STATE:
    case NFT_CT_DIRECTION:
    case NFT_CT_HELPER:
    case NFT_CT_L3PROTOCOL:
    case NFT_CT_PROTOCOL:
      return RuleTest::kState;
    case NFT_CT_STATUS:
    case NFT_CT_MARK:
    case NFT_CT_ZONE:
    case NFT_CT_SRC:
    case NFT_CT_DST:
    case NFT_CT_SRC_IP:
    case NFT_CT_DST_IP:
    case NFT_CT_SRC_IP6:
    case NFT_CT_DST_IP6:
      return RuleTest::kTranslation;
    default:
      return RuleTest::kPerPacket;
  }
}

// Turns the expressions of one rule into a FirewallRule for each of its actions. It relies on each
// expression using what those just before it have loaded; where that fails, a test is kPerPacket.
class NftRuleReader {
 public:
  using Sets = std::map<std::string, std::vector<NftElement>>;

  NftRuleReader(Netlink& netlink, Sets& sets, NftTable table, FirewallChain& chain)
      : netlink_(netlink),
        sets_(sets),
        table_(std::move(table)),
        chain_(chain),
        family_(table_.family) {}

  absl::Status Read(const nlattr* expression) {
    const std::string name = TextOf(FindNested(expression, NFTA_EXPR_NAME));
    data_ = FindNested(expression, NFTA_EXPR_DATA);
    if (name == "lookup") return ReadLookup();
    if (!ReadLoad(name) && !ReadTest(name)) ReadAction(name);
    return absl::OkStatus();
  }

 private:
  const nlattr* Find(int type) const { return FindNested(data_, type); }
  uint32_t Number(int type) const { return BigNumberOf(Find(type)); }

  bool ReadLoad(const std::string& name) {
    if (name == "payload" && Find(NFTA_PAYLOAD_DREG) != nullptr) {
      LoadPayload(Number(NFTA_PAYLOAD_BASE), Number(NFTA_PAYLOAD_OFFSET), Number(NFTA_PAYLOAD_LEN));
    } else if (name == "meta" && Find(NFTA_META_DREG) != nullptr) {
      const uint32_t key = Number(NFTA_META_KEY);
      loaded_.push_back(FieldOfMeta(key));
      has_loaded_family_ = key == NFT_META_NFPROTO || key == NFT_META_PROTOCOL;
    } else if (name == "ct" && Find(NFTA_CT_DREG) != nullptr) {
      loaded_.push_back(FieldOfCt(Number(NFTA_CT_KEY)));
    } else if (name == "fib" || name == "rt" || name == "socket" || name == "xfrm" ||
               (name == "exthdr" && Find(NFTA_EXTHDR_DREG) != nullptr)) {
      loaded_.push_back(RuleTest::kPerClient);
    } else if (name == "numgen" || name == "hash") {
      loaded_.push_back(RuleTest::kPerPacket);
    } else if (name == "bitwise" || name == "byteorder") {
      is_value_changed_ = true;
    } else {
      return false;
    }
    return true;
  }

  void LoadPayload(uint32_t base, uint32_t offset, uint32_t bytes) {
    const auto is_within = [&](uint32_t first, uint32_t size) {
      return offset >= first && offset + bytes <= first + size;
    };
    const bool is_v4 = family_ == NFPROTO_IPV4;
    const uint32_t address_bytes = is_v4 ? 4 : 16, source_at = is_v4 ? 12 : 8;
    RuleTest::Field field = RuleTest::kPerPacket;
    if (base == NFT_PAYLOAD_LL_HEADER && is_within(0, ETH_HLEN)) {
      field = RuleTest::kPerClient;
      has_loaded_family_ = offset == 2 * ETH_ALEN;
    } else if (base == NFT_PAYLOAD_TRANSPORT_HEADER && is_within(0, 4) &&
               (offset | bytes) % 2 == 0) {
      if (bytes == 4) loaded_.push_back(RuleTest::kSourcePort);
      field = offset + bytes == 2 ? RuleTest::kSourcePort : RuleTest::kDestinationPort;
    } else if (base == NFT_PAYLOAD_NETWORK_HEADER && (is_v4 || family_ == NFPROTO_IPV6)) {
      if (is_within(is_v4 ? 9 : 6, 1)) field = RuleTest::kProtocol;
      if (is_within(source_at, 2 * address_bytes)) field = RuleTest::kPerClient;
      if (offset == source_at + address_bytes && bytes == address_bytes) {
        field = RuleTest::kDestination;
      }
    }
    loaded_.push_back(field);
  }

  bool ReadTest(const std::string& name) {
    if (name == "cmp") {
      ReadComparison(Number(NFTA_CMP_OP), DataOf(Find(NFTA_CMP_DATA)));
    } else if (name == "range") {
      Test({{DataOf(Find(NFTA_RANGE_FROM_DATA)), DataOf(Find(NFTA_RANGE_TO_DATA))}},
           Number(NFTA_RANGE_OP) == NFT_RANGE_NEQ);
    } else if (name == "match") {
      AddMatchExtension(TextOf(Find(NFTA_MATCH_NAME)), Number(NFTA_MATCH_REV),
                        BytesOf(Find(NFTA_MATCH_INFO)), tests_);
    } else if (name == "objref" && Number(NFTA_OBJREF_IMM_TYPE) == NFT_OBJECT_COUNTER) {
      return true;
    } else if (name == "limit" || name == "quota" || name == "connlimit" || name == "objref") {
      tests_.push_back({RuleTest::kPerPacket});
    } else {
      return false;
    }
    return true;
  }

  void ReadComparison(uint32_t operation, const std::string& value) {
    if (has_loaded_family_ && operation == NFT_CMP_EQ && !value.empty()) {
      family_ = value.size() == 1                     ? static_cast<int>(value[0])
                : value == RuleTest::Port(ETH_P_IP)   ? NFPROTO_IPV4
                : value == RuleTest::Port(ETH_P_IPV6) ? NFPROTO_IPV6
                                                      : NFPROTO_UNSPEC;
    }
    if (operation == NFT_CMP_EQ && !is_value_changed_ &&
        loaded_ == std::vector{RuleTest::kSourcePort, RuleTest::kDestinationPort}) {
      loaded_ = {RuleTest::kSourcePort};  // nft has merged two comparisons.
      ReadComparison(operation, value.substr(0, 2));
      loaded_ = {RuleTest::kDestinationPort};
      return ReadComparison(operation, value.substr(2));
    }
    RuleTest::Range range = {value, value};
    if (operation == NFT_CMP_LTE || operation == NFT_CMP_GT) range.first.assign(value.size(), 0);
    if (operation == NFT_CMP_GTE || operation == NFT_CMP_LT)
      range.second.assign(value.size(), '\xff');
    Test({range}, operation == NFT_CMP_NEQ || operation == NFT_CMP_GT || operation == NFT_CMP_LT);
  }

  absl::Status ReadLookup() {
    const bool is_map = Find(NFTA_LOOKUP_DREG) != nullptr;
    const bool has_verdicts = is_map && Number(NFTA_LOOKUP_DREG) == NFT_REG_VERDICT;
    const std::string name = TextOf(Find(NFTA_LOOKUP_SET));
    // Sets of addresses can be large, and their elements do not matter.
    const bool is_needed = has_verdicts || (IsComparable() && loaded_[0] != RuleTest::kDestination);
    const std::string key = is_needed ? table_.Key(name) : "";
    if (is_needed && !sets_.contains(key)) {
      ASSIGN_OR_RETURN(sets_[key], ReadSet(netlink_, table_, name));
    }
    const std::vector<NftElement>& elements = sets_[key];
    const bool has_catch_all =
        !std::ranges::all_of(elements, [](const auto& each) { return each.range.has_value(); });
    // The value of another map may differ between the keys that match.
    const bool has_ranges = !has_catch_all && is_map == has_verdicts;
    std::vector<RuleTest::Range> ranges;
    for (const NftElement& element : elements) {
      if (has_ranges) ranges.push_back(*element.range);
      if (!has_verdicts || !element.has_verdict) continue;
      NftRuleReader branch = *this;
      branch.Test(has_ranges ? std::vector{ranges.back()} : std::vector<RuleTest::Range>(), false);
      branch.Act(element.action, element.target);
    }
    Test(std::move(ranges), (Number(NFTA_LOOKUP_FLAGS) & NFT_LOOKUP_F_INV) != 0);
    if (is_map) loaded_ = {RuleTest::kPerClient};
    return absl::OkStatus();
  }

  void ReadAction(const std::string& name) {
    if (name == "immediate") {
      const NftElement verdict = ReadVerdict(table_, Find(NFTA_IMMEDIATE_DATA));
      if (verdict.has_verdict) Act(verdict.action, verdict.target);
    } else if (name == "target") {
      if (const auto action = ActionOfTargetExtension(TextOf(Find(NFTA_TARGET_NAME)))) Act(*action);
    } else if (name == "reject") {
      Act(FirewallRule::kDrop);
    } else if (name == "masq") {
      Act(FirewallRule::kMasquerade);
    } else if (name == "nat" && Number(NFTA_NAT_TYPE) == NFT_NAT_SNAT) {
      Act(FirewallRule::kSourceNat);
    } else if (name == "notrack" || (name == "ct" && Number(NFTA_CT_KEY) == NFT_CT_ZONE)) {
      Act(FirewallRule::kUntrack);
    } else if (name == "nat" || name == "redir" || name == "ct" || name == "meta") {
      Act(FirewallRule::kChange);
    } else if (name == "dynset") {  // Its elements can have limits, and other rules can test them.
      tests_.push_back({RuleTest::kPerPacket});
      Act(FirewallRule::kChange);
    } else if (name != "counter" && name != "log" && name != "last") {
      Act(FirewallRule::kUnknown);
    }
  }

  bool IsComparable() const {
    return loaded_.size() == 1 && loaded_[0] < RuleTest::kPerClient && !is_value_changed_;
  }

  void Test(std::vector<RuleTest::Range> ranges, bool is_negated) {
    if (IsComparable()) {
      tests_.push_back({loaded_[0], std::move(ranges), is_negated});
      loaded_.clear();
    } else if (loaded_.empty()) {
      tests_.push_back({RuleTest::kPerPacket});
    }
    UseLoaded();
  }

  void UseLoaded() {
    for (const RuleTest::Field field : std::exchange(loaded_, {})) tests_.push_back({field});
    is_value_changed_ = has_loaded_family_ = false;
  }

  void Act(FirewallRule::Action action, const std::string& target = "") {
    UseLoaded();
    chain_.rules.push_back({tests_, action, target});
  }

  Netlink& netlink_;
  Sets& sets_;
  const NftTable table_;
  FirewallChain& chain_;
  int family_;                    // Of the packets that have passed the tests so far.
  const nlattr* data_ = nullptr;  // Of the current expression.
  std::vector<RuleTest> tests_;
  std::vector<RuleTest::Field> loaded_;
  bool is_value_changed_ = false, has_loaded_family_ = false;
};

}  // namespace

absl::Status ReadNftables(Netlink& netlink, Firewall& firewall) {
  const absl::StatusOr<std::vector<NetlinkMessage>> chains =
      Dump(netlink, NftRequest(NFT_MSG_GETCHAIN));
  if (absl::IsUnimplemented(chains.status()) || chains.status() == net::NetlinkError(-NLE_INVAL)) {
    return absl::OkStatus();
  }
  RETURN_IF_ERROR(chains.status());
  for (const NetlinkMessage& chain : *chains) ReadChain(NftReply(nlmsg_hdr(chain.get())), firewall);
  ASSIGN_OR_RETURN(const std::vector<NetlinkMessage> rules,
                   Dump(netlink, NftRequest(NFT_MSG_GETRULE)));
  NftRuleReader::Sets sets;
  for (const NetlinkMessage& message : rules) {
    const NftReply rule(nlmsg_hdr(message.get()));
    const NftTable table{rule.header.nfgen_family, TextOf(rule.Find(NFTA_RULE_TABLE))};
    NftRuleReader reader(netlink, sets, table,
                         firewall[table.Key(TextOf(rule.Find(NFTA_RULE_CHAIN)))]);
    for (const nlattr* const expression : ListNested(rule.Find(NFTA_RULE_EXPRESSIONS))) {
      RETURN_IF_ERROR(reader.Read(expression));
    }
  }
  return absl::OkStatus();
}

}  // namespace pharos::dns
