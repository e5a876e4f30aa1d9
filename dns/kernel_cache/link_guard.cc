#include "dns/kernel_cache/link_guard.h"

#include <algorithm>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/text/shell_word.h"
#include "dns/kernel_cache/iptables.h"
#include "dns/kernel_cache/nftables.h"

namespace pharos::dns {
namespace {

constexpr size_t kExceptionsShown = 5;
constexpr char kShowLog[] = "journalctl -u pharos -n 20";

// A hit passes the queue and the XDP program of the link that the query arrives on, except on
// loopback. It passes nothing of a bridge.
XdpProblem FindInterference(Netlink& netlink, const Link& link, bool is_bypassed) {
  const std::string name = ShellWord(link.name);
  if (std::string filter = OtherPrograms::FindFilter(netlink, link); !filter.empty()) {
    return {std::move(filter), absl::StrCat("tc filter show dev ", name,
                                            " ingress; tc filter show dev ", name, " egress")};
  }
  if (is_bypassed && link.xdp_program != 0) {
    return {absl::StrCat(link.name, " has an XDP program"), absl::StrCat("ip link show ", name)};
  }
  if (is_bypassed && link.qdisc != "noqueue" && link.qdisc != "noop") {
    return {absl::StrCat(link.name, " has the queueing discipline ", link.qdisc),
            absl::StrCat("tc qdisc show dev ", name)};
  }
  return {};
}

bool IsRecent(uint64_t time_ns) {
  return time_ns != 0 &&
         KernelNowNs() < time_ns + kCacheSuspensionSeconds * uint64_t{1'000'000'000};
}

}  // namespace

void LinkGuard::ReadFirewall() {
  firewall_.clear();
  legacy_summary_ = SummarizeLegacyTables();
  firewall_status_ = ReadNftables(netlink_, firewall_);
  firewall_status_.Update(ReadLegacyTables(firewall_));
}

bool LinkGuard::HaveLegacyTablesChanged() const {
  return SummarizeLegacyTables() != legacy_summary_;
}

void LinkGuard::Inspect(std::span<const Link> links, const std::vector<std::vector<int>>& attached,
                        const std::set<uint16_t>& ports) {
  std::map<int, const Link*> by_index;
  for (const Link& link : links) by_index[link.index] = &link;
  std::map<int, XdpProblem> interference;  // Ports share their bridge's.
  std::map<int, std::string> tcx;
  elements_.clear();
  balanced_.clear();
  for (const std::vector<int>& indexes : attached) {
    std::vector<Guarded>& element = elements_.emplace_back();
    for (const int index : indexes) {
      Guarded& guarded = element.emplace_back();
      for (auto at = by_index.find(index); at != by_index.end();
           at = by_index.find(at->second->master_index)) {
        const Link& link = guarded.path.emplace_back(*at->second);
        const auto [found, is_new] = interference.try_emplace(link.index);
        if (is_new) {
          found->second =
              FindInterference(netlink_, link, link.is_loopback || link.kind == "bridge");
        }
        if (guarded.problem.reason.empty()) guarded.problem = found->second;
      }
      guarded.tcx = FindTcx(guarded, tcx);
    }
    for (const bool is_loopback : {true, false}) JudgeLinks(element, is_loopback, ports);
  }
  Publish();
}

// All links of an element are judged at once, so that the cost does not grow with their number.
void LinkGuard::JudgeLinks(std::span<Guarded> element, bool is_loopback,
                           const std::set<uint16_t>& ports) {
  FirewallPath path{.is_loopback = is_loopback, .ports = ports};
  for (const Guarded& guarded : element) {
    if (guarded.path[0].is_loopback != is_loopback) continue;
    for (const Link& link : guarded.path) {
      path.names.insert(link.name);
      path.indexes.insert(link.index);
    }
  }
  if (path.names.empty()) return;
  FirewallVerdict verdict = JudgeFirewall(firewall_, path);
  XdpProblem problem;
  if (!firewall_status_.ok()) {
    problem = {absl::StrCat("the firewall cannot be read: ", firewall_status_.message()), kShowLog};
  } else if (const FirewallChain* const chain = std::exchange(verdict.chain, nullptr)) {
    problem = {verdict.doubt, chain->show_command};
  }
  balanced_.merge(std::exchange(verdict.balanced, {}));
  for (Guarded& guarded : element) {
    if (guarded.path[0].is_loopback != is_loopback) continue;
    guarded.verdict = verdict;
    if (!problem.reason.empty()) guarded.problem = problem;
  }
}

XdpProblem LinkGuard::FindTcx(const Guarded& guarded, std::map<int, std::string>& by_index) {
  for (const Link& link : guarded.path) {
    const auto [found, is_new] = by_index.try_emplace(link.index);
    if (is_new) found->second = others_.FindTcx(link);
    if (!found->second.empty()) {
      return {found->second, absl::StrCat("bpftool net show dev ", ShellWord(link.name))};
    }
  }
  return {};
}

bool LinkGuard::Poll() {
  std::map<int, std::string> tcx;
  bool has_changed = false;
  for (std::vector<Guarded>& element : elements_) {
    for (Guarded& guarded : element) {
      const XdpProblem before = std::exchange(guarded.tcx, FindTcx(guarded, tcx));
      has_changed |= before.reason != guarded.tcx.reason;
    }
  }
  if (has_changed) Publish();
  return has_changed;
}

void LinkGuard::Publish() {
  std::map<uint32_t, CacheLink> links;
  for (const std::vector<Guarded>& element : elements_) {
    for (const Guarded& guarded : element) {
      if (!guarded.Obstacle().reason.empty()) continue;
      links[static_cast<uint32_t>(guarded.path[0].index)] = {
          .lost_ns = 0,
          .marked_ns = 0,
          .first_port = guarded.verdict.first_port,
          .last_port = guarded.verdict.last_port,
          .source_nat = guarded.verdict.source_nat};
    }
  }
  published_ = program_.SetLinks(links, balanced_);
}

void LinkGuard::Describe(size_t element, KernelCacheInterface& interface) const {
  if (element >= elements_.size()) return;
  std::vector<std::string> exceptions;
  const auto add = [&exceptions](const std::string& text) {
    if (std::ranges::find(exceptions, text) == exceptions.end()) exceptions.push_back(text);
  };
  XdpProblem obstacle;
  bool answers = false;
  for (const Guarded& guarded : elements_[element]) {
    const Link& link = guarded.path[0];
    if (!guarded.Obstacle().reason.empty()) {
      obstacle = guarded.Obstacle();
      add(absl::StrCat("where ", obstacle.reason));
      continue;
    }
    answers = true;
    const CacheLink noted = program_.GetLink(static_cast<uint32_t>(link.index));
    if (IsRecent(noted.marked_ns)) add("for responses that the firewall marks");
    if (IsRecent(noted.lost_ns)) {
      add(absl::StrCat("for a client on ", link.name, " that did not get a response"));
    }
    if (guarded.verdict.LacksEphemeralPorts()) {
      add(absl::StrCat("for source ports outside ", guarded.verdict.first_port, "-",
                       guarded.verdict.last_port, ", because of a firewall rule"));
    }
    if (guarded.verdict.source_nat != kCacheNoSourceNat)
      add("for queries that source NAT may change");
    if (!link.is_loopback && !balanced_.empty())
      add("for addresses that NAT spreads over several servers");
  }
  if (!published_.ok()) obstacle = {std::string(published_.message()), kShowLog};
  if ((!answers || !published_.ok()) && !obstacle.reason.empty()) {
    interface.problem = {absl::StrCat("it stands aside because ", obstacle.reason), obstacle.fix};
    return;
  }
  if (const size_t count = exceptions.size(); count > kExceptionsShown) {
    exceptions.resize(kExceptionsShown);
    exceptions.push_back(absl::StrCat("in ", count - kExceptionsShown, " more cases"));
  }
  interface.exceptions = absl::StrJoin(exceptions, ", and ");
}

}  // namespace pharos::dns
