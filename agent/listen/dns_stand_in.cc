#include "agent/listen/dns_stand_in.h"

#include <unistd.h>

#include <algorithm>

#include "agent/listen/relay.h"
#include "base/log/log.h"
#include "base/memory/usable_memory.h"
#include "cluster/parts/part_cache.h"
#include "dns/worker.h"

namespace pharos::agent {
namespace {

constexpr absl::Duration kStandInMin = absl::Seconds(5);
// A lock that another thread held during the fork is never released.
constexpr absl::Duration kStandInExitMax = absl::Seconds(15);

std::unique_ptr<const registry::RemoteCatalogs> StaleCopyOf(
    const Published<registry::RemoteCatalogs>& remote) {
  auto copy = std::make_unique<registry::RemoteCatalogs>(
      *Published<registry::RemoteCatalogs>::ReadGuard(remote));
  for (auto& [name, datacenter] : copy->datacenters) {
    datacenter.freshness = std::max(datacenter.freshness, registry::Freshness::kStale);
  }
  return copy;
}

}  // namespace

absl::Duration DrainLimit(const DnsConfig& config) {
  return dns::kDrainReadsMax + std::max(config.recursor_timeout, cluster::PartCacheOptions().wait);
}

absl::Duration DnsStandIn::TimeAllowed(const DnsConfig& config, registry::Freshness freshness,
                                       absl::Duration age) {
  const bool is_fresh = freshness == registry::Freshness::kFresh;
  const absl::Duration left = is_fresh ? config.max_stale : config.max_stale - age;
  const bool is_possible = (is_fresh || freshness == registry::Freshness::kStale) &&
                           left >= kStandInMin && MemoryLeftBytes() > 2 * UsedMemoryBytes();
  return is_possible ? left : absl::ZeroDuration();
}

DnsStandIn::DnsStandIn(Parts parts, absl::Duration serve_max)
    : parts_(parts), serve_max_(serve_max), remote_(StaleCopyOf(parts.remote)) {
  parts_.server.ForEachThread([this](dns::ThreadHandler& handler, int) {
    handlers_.push_back(&handler);
    WorkerOf(handler).Change([this](dns::WorkerSettings& settings) {
      settings.freshness = &freshness_;
      // Queries that need other data wait for the successor.
      settings.holds_failures = true;
      settings.remote = {.published = &remote_,
                         .own = parts_.on_demand,
                         .want = [](const dns::NeededPart&, const auto&) {},
                         .mailbox = nullptr};
    });
  });
}

bool DnsStandIn::Fork() {
  FlushLog();
  std::vector<Loop*> loops = parts_.server.loops();
  if (Loop* const own = parts_.resolver.own_loop()) loops.insert(loops.begin(), own);
  return StandIn::Start(parts_.sockets, loops,
                        [&](const StandIn& stand_in) { Serve(stand_in, loops); });
}

void DnsStandIn::Serve(const StandIn& stand_in, const std::vector<Loop*>& loops) {
  const auto exit_max_s =
      static_cast<unsigned>(absl::ToInt64Seconds(DrainLimit(parts_.config) + kStandInExitMax));
  alarm(exit_max_s);
  // The threads of the query log and of dnstap have stayed in the parent.
  QueryTaps taps(static_cast<int>(handlers_.size()));
  taps.Change(taps.Prepare(parts_.config).value_or(QueryTaps::Prepared()), parts_.config, [&] {
    for (size_t i = 0; i < handlers_.size(); ++i) {
      WorkerOf(*handlers_[i]).SetObservers(taps.MakeObservers(static_cast<int>(i)));
    }
  });
  for (size_t i = loops.size(); i > 0; --i) loops[i - 1]->Resume();
  dns::Server& server = parts_.server;
  server.ForEachThread([](dns::ThreadHandler&, int) {});

  alarm(0);
  stand_in.WaitForSuccessor(serve_max_);
  alarm(exit_max_s);
  server.StopReading();
  stand_in.Retire();
  const std::vector<SocketAddress> plain = server.addresses();
  // Open connections may bring further queries.
  server.Drain(DrainLimit(parts_.config), [&] {
    if (!plain.empty()) RelayWaitingQueries(server, plain.front());
  });
  server.ForEachThread([](dns::ThreadHandler& handler, int) {
    WorkerOf(handler).pending().FailAll();
    WorkerOf(handler).SetObservers({});
  });
  server.Drain(absl::Milliseconds(100));  // For those replies.
}

}  // namespace pharos::agent
