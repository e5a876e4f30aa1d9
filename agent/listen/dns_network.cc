#include "agent/listen/dns_network.h"

#include <algorithm>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "agent/listen/absent_addresses.h"
#include "agent/listen/dns_setup.h"
#include "agent/listen/usable_recursors.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/times.h"
#include "dns/forward/upstreams/own_address.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kFirstLookupWaitMax = absl::Seconds(1);
constexpr absl::Duration kFirstLookupPoll = absl::Milliseconds(5);

// Replaces the configured upstreams by the usable ones, and returns why others are skipped.
std::vector<std::string> KeepUsableRecursors(const RecursorSurroundings& surroundings,
                                             dns::ResolverOptions& options) {
  std::vector<std::string> skipped;
  options.upstreams = UsableRecursors(options.upstreams, surroundings, skipped);
  for (dns::ForwardZone& zone : options.forward_zones) {
    if (zone.upstreams.empty()) continue;
    zone.upstreams = UsableRecursors(zone.upstreams, surroundings, skipped);
    zone.awaits_file = zone.upstreams.empty();
  }
  return skipped;
}

bool HaveSameUpstreams(const dns::ResolverOptions& a, const dns::ResolverOptions& b) {
  return a.upstreams == b.upstreams &&
         std::ranges::equal(a.forward_zones, b.forward_zones, {}, &dns::ForwardZone::upstreams,
                            &dns::ForwardZone::upstreams);
}

}  // namespace

DnsNetwork::DnsNetwork(NetworkWatch& network, std::vector<SocketAddress> listening)
    : network_(network), listening_(std::move(listening)) {
  network_.loop().PostAndWait(
      [this] { hosts_ = std::make_unique<HostLookups>(network_.loop(), [this] { Update(); }); });
}

DnsNetwork::~DnsNetwork() {
  changes_.End();
  network_.loop().PostAndWait([this] { hosts_.reset(); });
}

void DnsNetwork::LookUpRecursors(const Config& config) {
  const MonotonicTime until = MonotonicTime::Now() + kFirstLookupWaitMax;
  for (bool waiting = true; waiting && MonotonicTime::Now() < until;) {
    network_.loop().PostAndWait([&] {
      dns::ResolverOptions options = MakeResolverOptions(config);
      KeepUsableRecursors({network_.interfaces(), listening_,
                           [this](const std::string& name) { return hosts_->Find(name); }},
                          options);
      waiting = hosts_->IsWaiting();
    });
    if (waiting) absl::SleepFor(kFirstLookupPoll);
  }
}

void DnsNetwork::Configure(const Config& config,
                           const std::function<void(const Settings&)>& apply) {
  network_.loop().PostAndWait([&] {
    config_ = config;
    settings_ = {.resolver = MakeResolver(), .may_recurse = MakeMayRecurse()};
    // Only here, so that names that a reload is about to use are not dropped before it.
    std::set<std::string> names;
    dns::ResolverOptions options = MakeResolverOptions(config_);
    KeepUsableRecursors(
        {network_.interfaces(), listening_,
         [&](const std::string& name) { return hosts_->Find(*names.insert(name).first); }},
        options);
    hosts_->KeepOnly(names);
    is_paused_ = true;
  });
  apply(settings_);
  network_.loop().PostAndWait([this] {
    is_paused_ = false;
    Update();
  });
}

void DnsNetwork::Follow(Follower follower) {
  const auto update = [this] {
    hosts_->RetryNow();
    Update();
  };
  changes_ = network_.OnChange(update);
  network_.loop().PostAndWait([&] {
    follower_ = std::move(follower);
    update();
  });
}

dns::ResolverOptions DnsNetwork::MakeResolver() {
  dns::ResolverOptions options = MakeResolverOptions(config_);
  const std::vector<std::string> skipped =
      KeepUsableRecursors({network_.interfaces(), listening_,
                           [this](const std::string& name) { return hosts_->Find(name); }},
                          options);
  ReportFault(
      FaultKind::kRecursorUnavailable,
      skipped.empty() ? absl::OkStatus() : absl::UnavailableError(absl::StrJoin(skipped, ". ")));
  // For the servers that files name, with the machine's addresses as they are then.
  options.is_own = [listening = listening_](const dns::Upstream& upstream) {
    return dns::IsOwnAddress(upstream, listening, LocalAddresses());
  };
  return options;
}

std::vector<Cidr> DnsNetwork::MakeMayRecurse() const {
  std::vector<Cidr> networks = config_.dns.allow_recursion;
  if (!config_.dns.allow_own_addresses) return networks;
  const auto allow = [&networks](const IpAddress& ip) {
    const auto contains = [&ip](const Cidr& network) { return network.Contains(ip); };
    if (ip.IsUnspecified() || std::ranges::any_of(networks, contains)) return;
    networks.push_back(*Cidr::Parse(absl::StrCat(ip.ToString(), ip.is_v4() ? "/32" : "/128")));
  };
  for (const SocketAddress& address : listening_) allow(address.ip);
  for (const InterfaceAddress& entry : network_.interfaces()) allow(entry.address);
  return networks;
}

void DnsNetwork::ListenOnNewAddresses() {
  std::vector<SocketAddress> wanted;
  for (const PendingAddresses& pending : config_.addresses.pending) {
    if (!pending.for_dns) continue;
    for (const IpAddress& ip : ExpandPending(pending, network_.interfaces())) {
      for (const uint16_t port : DnsPortsOf(config_)) wanted.push_back({ip, port});
    }
  }
  absl::Status failure;
  for (const SocketAddress& address : wanted) {
    if (std::ranges::find(listening_, address) != listening_.end()) continue;
    const absl::Status opened = follower_.listen(address);
    failure.Update(opened);
    if (!opened.ok()) continue;
    listening_.push_back(address);
    PHAROS_LOG(kInfo, "agent", "Started DNS server: address=%s", address.ToString());
  }
  ReportFault(FaultKind::kNewDnsAddress, failure);
}

void DnsNetwork::Update() {
  if (!follower_.listen || is_paused_) return;  // Follow or Configure catches up.
  const size_t listened = listening_.size();
  ListenOnNewAddresses();
  if (std::vector<Cidr> networks = MakeMayRecurse(); networks != settings_.may_recurse) {
    settings_.may_recurse = std::move(networks);
    follower_.set_may_recurse(settings_.may_recurse);
  }
  dns::ResolverOptions resolver = MakeResolver();
  if (listened == listening_.size() && HaveSameUpstreams(resolver, settings_.resolver)) return;
  settings_.resolver = std::move(resolver);
  follower_.set_resolver(settings_.resolver);
}

}  // namespace pharos::agent
