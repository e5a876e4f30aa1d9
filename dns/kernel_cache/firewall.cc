#include "dns/kernel_cache/firewall.h"

#include <netinet/in.h>

#include <algorithm>
#include <optional>
#include <string_view>

#include "base/octets.h"

namespace pharos::dns {
namespace {

constexpr int kFirstEphemeralPort = 32768, kLastEphemeralPort = 60999;
constexpr size_t kInterfaceNameBytes = 16;

// For the packets of one client. A test that is kByClient has the same result for all of them.
enum class Match : uint8_t { kNever, kAlways, kByClient, kByPacket };

bool Passes(const RuleTest& test, std::string_view value) {
  return test.is_negated != std::ranges::any_of(test.ranges, [value](const auto& range) {
           const std::string_view start = value.substr(0, range.first.size());
           return range.first <= start && start <= range.second;
         });
}

Match MatchValues(const RuleTest& test, const std::vector<std::string>& values) {
  if (test.ranges.empty() || values.empty()) return Match::kByClient;
  const auto passes = [&test](const std::string& value) { return Passes(test, value); };
  if (std::ranges::all_of(values, passes)) return Match::kAlways;
  return std::ranges::any_of(values, passes) ? Match::kByClient : Match::kNever;
}

// The widest part of these ports, counting ephemeral ones first, that the test does not divide.
std::pair<int, int> FindUndividedPorts(const RuleTest& test, int first, int last) {
  std::set<int> starts = {first, last + 1};
  for (const auto& [low, high] : test.ranges) {
    for (const int start : {+LoadU16(AsOctets(low).data()), LoadU16(AsOctets(high).data()) + 1}) {
      starts.insert(std::clamp(start, first, last + 1));
    }
  }
  std::pair<int, int> best, best_width = {-1, -1};
  for (auto at = starts.begin(); *at <= last; ++at) {
    const int end = *std::next(at);
    const int ephemeral =
        std::min(end, kLastEphemeralPort + 1) - std::max(*at, kFirstEphemeralPort);
    if (const std::pair width(std::max(ephemeral, 0), end - *at); width > best_width) {
      best = {*at, end - 1};
      best_width = width;
    }
  }
  return best;
}

// Follows the queries or the responses of one server port through a base chain.
class ChainWalk {
 public:
  struct Traffic {
    bool is_query;
    // Otherwise the packets of a hit pass this chain too, and only its effect on NAT and connection
    // tracking matters.
    bool is_bypassed;
    uint16_t server_port;
  };

  ChainWalk(const Firewall& firewall, const FirewallPath& path, const FirewallChain& base,
            Traffic traffic, FirewallVerdict& verdict)
      : firewall_(firewall), path_(path), base_(base), traffic_(traffic), verdict_(verdict) {
    for (std::string name : path.names) {
      name.resize(kInterfaceNameBytes);
      names_.push_back(std::move(name));
    }
    for (const int index : path.indexes) {
      indexes_.emplace_back(reinterpret_cast<const char*>(&index), sizeof index);
    }
  }

  void Run() {
    Outcome outcome = Walk(base_, nullptr);
    if (base_.drops && outcome.returns) Doubt(outcome, outcome.uneven_accept, kUneven);
    if (outcome.blamed == nullptr) return;
    verdict_.doubt = outcome.blamed->description + outcome.reason;
    verdict_.chain = outcome.blamed;
  }

 private:
  static constexpr char kUneven[] =
      " may accept only some of a client's queries, as a rate limit does";
  static constexpr char kTracking[] = " depends on how connection tracking sees the responses";
  static constexpr char kDropsResponses[] = " may drop the responses";
  static constexpr char kOpaque[] = " may rewrite, copy or divert DNS packets";
  static constexpr char kTranslates[] = " may translate the source address of queries";

  struct Outcome {
    bool returns = false;
    // A chain with a test that lets some packets of a client be accepted here, but not all.
    const FirewallChain* uneven_accept = nullptr;
    const FirewallChain* blamed = nullptr;
    const char* reason = "";
  };

  static void Doubt(Outcome& outcome, const FirewallChain* chain, const char* reason) {
    if (outcome.blamed != nullptr) return;
    outcome.blamed = chain;
    outcome.reason = reason;
  }

  bool IsOfClientPort(const RuleTest& test) const {
    return test.field == (traffic_.is_query ? RuleTest::kSourcePort : RuleTest::kDestinationPort);
  }

  Match MatchClientPort(const RuleTest& test) {
    if (test.ranges.empty()) return Match::kByPacket;
    const auto [first, last] = FindUndividedPorts(test, verdict_.first_port, verdict_.last_port);
    if (first != verdict_.first_port || last != verdict_.last_port) {
      if (!traffic_.is_bypassed) return Match::kByPacket;
      verdict_.first_port = static_cast<uint16_t>(first);
      verdict_.last_port = static_cast<uint16_t>(last);
    }
    return MatchValues(test, {RuleTest::Port(verdict_.first_port)});
  }

  Match MatchOther(const RuleTest& test) const {
    const bool is_inbound = base_.hook <= FirewallChain::kInput;
    switch (test.field) {
      case RuleTest::kProtocol:
        return MatchValues(test, {std::string(1, IPPROTO_UDP)});
      case RuleTest::kSourcePort:
      case RuleTest::kDestinationPort:
        return MatchValues(test, {RuleTest::Port(traffic_.server_port)});
      case RuleTest::kInputName:
        return is_inbound ? MatchValues(test, names_) : Match::kByClient;
      case RuleTest::kInputIndex:
        return is_inbound ? MatchValues(test, indexes_) : Match::kByClient;
      case RuleTest::kOutputName:
        return is_inbound ? Match::kByClient : MatchValues(test, names_);
      case RuleTest::kOutputIndex:
        return is_inbound ? Match::kByClient : MatchValues(test, indexes_);
      case RuleTest::kTranslation:  // On loopback, clients are told apart only after NAT.
        return path_.is_loopback ? Match::kByPacket : Match::kByClient;
      case RuleTest::kPerPacket:
        return Match::kByPacket;
      default:
        return Match::kByClient;
    }
  }

  // The client's port comes last, so that a rule for other traffic does not narrow the ports.
  Match MatchRule(const FirewallRule& rule) {
    Match match = Match::kAlways;
    for (const bool is_port : {false, true}) {
      for (const RuleTest& test : rule.tests) {
        if (IsOfClientPort(test) != is_port) continue;
        const Match each = is_port ? MatchClientPort(test) : MatchOther(test);
        if (each == Match::kNever) return each;
        match = std::max(match, each);
      }
    }
    return match;
  }

  // Our response on loopback is first tracked on its way in, the socket's on its way out.
  bool SeesUntrackedResponse(const FirewallRule& rule) const {
    return !traffic_.is_bypassed && !traffic_.is_query && base_.precedes_tracking &&
           std::ranges::any_of(rule.tests, [](const RuleTest& test) {
             return test.field == RuleTest::kState || test.field == RuleTest::kTranslation;
           });
  }

  // Our response on loopback would count as a hit before such a rule sees it.
  bool IsForResponses(const FirewallRule& rule) const {
    return !traffic_.is_bypassed && !traffic_.is_query &&
           std::ranges::any_of(rule.tests, [](const RuleTest& test) {
             return test.field == RuleTest::kSourcePort && !test.is_negated &&
                    !test.ranges.empty() && !Passes(test, RuleTest::Port(kFirstEphemeralPort));
           });
  }

  // A load balancer's rules concern one address, so they need not stop the cache for all others.
  bool ExcludeDestination(const FirewallRule& rule) {
    if (!base_.is_nat || base_.hook != FirewallChain::kPrerouting) return false;
    return std::ranges::any_of(rule.tests, [this](const RuleTest& test) {
      if (test.field != RuleTest::kDestination || test.is_negated || test.ranges.size() != 1 ||
          test.ranges[0].first != test.ranges[0].second) {
        return false;
      }
      verdict_.balanced.insert(test.ranges[0].first);
      return true;
    });
  }

  // `uneven` is a chain with a test that lets only some of a client's packets get to this rule.
  Outcome Apply(const FirewallChain& chain, const FirewallRule& rule, const FirewallChain* uneven) {
    Outcome outcome{.returns = true};
    if (SeesUntrackedResponse(rule)) Doubt(outcome, &chain, kTracking);
    switch (rule.action) {
      case FirewallRule::kAccept:
        outcome.returns = false;
        outcome.uneven_accept = uneven;
        return outcome;
      case FirewallRule::kReturn:
        return outcome;
      case FirewallRule::kJump:
      case FirewallRule::kGoto:
        if (const auto to = firewall_.find(rule.target); to == firewall_.end()) {
          Doubt(outcome, &chain, kOpaque);
        }
        return outcome.blamed != nullptr ? outcome : Walk(firewall_.at(rule.target), uneven);
      case FirewallRule::kDrop:
        outcome.returns = false;
        if (IsForResponses(rule)) Doubt(outcome, &chain, kDropsResponses);
        break;
      case FirewallRule::kChange:
        break;
      case FirewallRule::kMasquerade:
      case FirewallRule::kSourceNat:
        if (traffic_.is_bypassed) Doubt(outcome, &chain, kTranslates);
        verdict_.source_nat = std::max(verdict_.source_nat, rule.action == FirewallRule::kMasquerade
                                                                ? kCacheMasquerade
                                                                : kCacheAnySourceNat);
        break;
      case FirewallRule::kUntrack:
        if (path_.is_loopback) Doubt(outcome, &chain, kTracking);
        break;
      case FirewallRule::kUnknown:
        if (traffic_.is_bypassed) Doubt(outcome, &chain, kOpaque);
        break;
    }
    Doubt(outcome, uneven, kUneven);
    return outcome;
  }

  Outcome Walk(const FirewallChain& chain, const FirewallChain* uneven) {
    const auto [known, is_new] = outcomes_.try_emplace({&chain, uneven != nullptr});
    if (is_new) known->second = WalkRules(chain, uneven);
    return known->second;
  }

  Outcome WalkRules(const FirewallChain& chain, const FirewallChain* uneven) {
    Outcome outcome;
    for (const FirewallRule& rule : chain.rules) {
      const Match match = MatchRule(rule);
      if (match == Match::kNever) continue;
      const bool is_uneven = match == Match::kByPacket && traffic_.is_bypassed;
      const FirewallChain* const cause = uneven == nullptr && is_uneven ? &chain : uneven;
      const Outcome effect = Apply(chain, rule, cause);
      if (effect.blamed != nullptr || effect.uneven_accept != nullptr) {
        if (ExcludeDestination(rule)) continue;
        if (effect.blamed != nullptr) return effect;
        uneven = outcome.uneven_accept = effect.uneven_accept;
      }
      const bool leaves =
          rule.action == FirewallRule::kReturn || rule.action == FirewallRule::kGoto;
      if (leaves) {
        outcome.returns |= effect.returns;
        if (uneven == nullptr) uneven = cause;
      }
      if (match == Match::kAlways && (leaves || !effect.returns)) return outcome;
    }
    outcome.returns = true;
    return outcome;
  }

  const Firewall& firewall_;
  const FirewallPath& path_;
  const FirewallChain& base_;
  const Traffic traffic_;
  FirewallVerdict& verdict_;
  std::vector<std::string> names_, indexes_;  // As rules compare them.
  std::map<std::pair<const FirewallChain*, bool>, Outcome> outcomes_;
};

// Whether the packets of a hit bypass this base chain. Null if it does not concern them. NAT chains
// see only the first packet of a flow, which on loopback is the query on its way out.
std::optional<bool> IsBypassed(const FirewallChain& chain, const FirewallPath& path,
                               bool is_query) {
  if (chain.hook == FirewallChain::kNone || (chain.is_of_bridges && path.is_loopback) ||
      (!chain.device.empty() && !path.names.contains(chain.device))) {
    return std::nullopt;
  }
  const bool is_inbound = chain.hook <= FirewallChain::kInput;
  if (chain.is_nat && (!is_query || is_inbound == path.is_loopback)) return std::nullopt;
  if (is_inbound == is_query) return true;
  return path.is_loopback ? std::optional(false) : std::nullopt;
}

}  // namespace

bool FirewallVerdict::LacksEphemeralPorts() const {
  return first_port > kFirstEphemeralPort || last_port < kLastEphemeralPort;
}

FirewallVerdict JudgeFirewall(const Firewall& firewall, const FirewallPath& path) {
  FirewallVerdict verdict;
  for (const auto& [key, chain] : firewall) {
    for (const bool is_query : {true, false}) {
      const std::optional<bool> is_bypassed = IsBypassed(chain, path, is_query);
      if (!is_bypassed) continue;
      std::set<uint16_t> ports = path.ports;
      // Before a redirection. On loopback, the chains that a hit bypasses come after it.
      if (!path.is_loopback || !*is_bypassed) ports.insert(kCacheDnsPort);
      for (const uint16_t port : ports) {
        ChainWalk(firewall, path, chain, {is_query, *is_bypassed, port}, verdict).Run();
        if (verdict.chain != nullptr) return verdict;
      }
    }
  }
  return verdict;
}

}  // namespace pharos::dns
