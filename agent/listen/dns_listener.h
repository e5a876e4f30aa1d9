// DNS as this agent serves it: the threads that answer, the resolver that asks other servers, those
// who are told of queries, and the registry as a zone.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "agent/listen/dns_cache.h"
#include "agent/listen/dns_network.h"
#include "agent/listen/dns_stand_in.h"
#include "agent/listen/network_watch.h"
#include "agent/listen/query_taps.h"
#include "agent/listen/unresolved_hosts.h"
#include "agent/listen/visible_catalog.h"
#include "agent/listen/zone_publisher.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "base/sockets/handed_sockets.h"
#include "base/sockets/ip_address.h"
#include "base/subscription.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/parts/part_cache.h"
#include "config/load/load.h"
#include "dns/answer/names/answer_config.h"
#include "dns/forward/io/shared_resolver.h"
#include "dns/kernel_cache/kernel_cache.h"
#include "dns/transport/server.h"
#include "dns/worker.h"
#include "dns/xdp/front_end.h"

namespace pharos::agent {

// All calls on the main thread, unless it says otherwise. Before Open, and where all DNS ports are
// off, there is nothing but an empty cache.
class DnsListener {
 public:
  // What questions are answered from; all of it outlives this.
  struct Sources {
    cluster::CatalogAccess& catalog;
    VisibleCatalog::Source whole;
    VisibleCatalog* visible;     // Null: questions see everything.
    cluster::PartCache& remote;  // Parts of other datacenters' catalogs.
    bool on_demand;              // Of the own datacenter, too, there are only parts.
    const Clock& clock;
    NetworkWatch& network;
    // As the coordinates of the pool's nodes estimate them; null without a pool.
    std::function<dns::RoundTrips(const std::string& from)> round_trips;
    // What the program before this one has left open, with the questions that wait there; null:
    // nothing. Borrowed until Open returns.
    HandedSockets* handed = nullptr;
  };

  DnsListener() = default;
  DnsListener(const DnsListener&) = delete;
  DnsListener& operator=(const DnsListener&) = delete;

  // Opens the ports; queries wait there until Serve. The configuration is one that CheckCanStart
  // finds right. An error says what cannot be listened on or written to.
  absl::Status Open(const LoadedConfig& loaded, Sources sources);
  // Answers from now on. Once, with the configuration of Open. Without a predecessor, it holds the
  // queries that would get SERVFAIL from the catalog, until one of the next two calls answers them.
  absl::Status Serve(const Config& config);
  void AnswerHeldQueries(MonotonicTime held_before);
  void StopHoldingQueries();

  // Does all of a reload that can fail, and changes nothing yet; the function that it returns does
  // the rest, and cannot fail.
  absl::StatusOr<std::function<void()>> Prepare(const LoadedConfig& next);

  // On the control loop, and not during Open or Serve. Null: answers are not signed.
  void SetSigningKeys(std::shared_ptr<const dns::SigningKeys> keys);

  // Closes the ports and ends the threads. The cache and the answer configuration remain.
  void Stop();

  // Keeps its sockets open for the program that takes the place of this one. Stop then leaves the
  // threads running for a stand-in if it can, and otherwise first answers the queries in flight.
  // Both arguments are borrowed until FinishHandOver.
  void HandOver(HandedSockets& sockets, const Config& config);
  // After Stop, when the sources have stopped too, but still exist.
  void FinishHandOver();
  // Any thread: whether it has yet to take over from the former program.
  bool has_predecessor() const { return has_predecessor_; }

  std::vector<SocketAddress> addresses(Transport transport) const;
  // Of the encrypted ports; null without them, and before Serve.
  TlsSource* certificates() const { return certificates_.get(); }
  // Returns once each thread has had a turn.
  void WaitForThreads();
  // Between Serve and Stop, at the end of each interval of the metrics. Returns the names that were
  // sampled in it.
  std::vector<dns::SampledName> EndInterval();

  // Any thread: how questions are answered now; null before Open.
  std::shared_ptr<const dns::AnswerConfig> answer_config() const;
  // Any thread, between Open and Stop.
  std::vector<dns::ZoneProblem> ZoneProblems() const;
  DnsCache& cache() { return cache_; }
  // After Open; null without DNS.
  const UnresolvedHosts* unresolved_hosts() const { return unresolved_hosts_.get(); }

  // For who counts; null without DNS, and `zones` also without the whole catalog.
  dns::Server* server() const { return server_.get(); }
  dns::SharedResolver* resolver() const { return resolver_.get(); }
  const QueryTaps* taps() const { return taps_.get(); }
  const ZonePublisher* zones() const { return zones_.get(); }
  // Null unless they are configured; the second also before Serve.
  dns::XdpFrontEnd* xdp() const { return xdp_.get(); }
  dns::KernelCache* kernel_cache() const { return kernel_cache_.get(); }

 private:
  struct Prepared;

  VisibleCatalog::Source ShownSource() const;
  // Until there is something to answer the questions from that wait.
  void WaitForCatalog() const;

  void Close();

  dns::AnswerConfig Complete(dns::AnswerConfig answers) const;
  void SetAnswerConfig(std::shared_ptr<const dns::AnswerConfig> config);
  std::unique_ptr<dns::Worker> MakeWorker(const Config& config,
                                          const VisibleCatalog::Source& source, Loop& loop,
                                          int thread);
  dns::RemoteSource MakeRemoteSource(Loop& loop);
  dns::KernelCatalog KernelCatalogOf(const VisibleCatalog::Source& source) const;
  // Makes the kernel cache and the workers answer by this configuration.
  void UseAnswerConfig(const std::shared_ptr<const dns::AnswerConfig>& answers);
  void ChangeWorkers(const std::function<void(dns::WorkerSettings&)>& change);
  // A query log that a full disk does not take stays off until a reload.
  absl::Status OpenTaps(DnsConfig config);
  void FollowNetwork();
  void Take(Prepared& prepared, const DnsNetwork::Settings& network);

  // Kept over reloads, so that clients' cookies stay valid.
  dns::CookieSecret cookie_seed_{};
  DnsCache cache_;
  mutable Mutex mutex_;
  std::shared_ptr<const dns::AnswerConfig> answer_config_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<Sources> sources_;
  std::shared_ptr<TlsSource> certificates_;  // Shared with the server.
  bool has_room_for_stand_in_ = false;
  HandedSockets sockets_;  // From Open until Serve.
  MonotonicTime serves_since_;
  std::atomic<bool> wants_zone_{false};
  std::string observer_;  // As in dns::KernelCacheConfig. After Serve, on the control loop.
  std::optional<Predecessor> predecessor_;  // Until Serve.
  std::atomic<bool> has_predecessor_{false};
  std::optional<DnsStandIn::Parts> hand_over_;
  std::optional<DnsStandIn> stand_in_;  // From Stop on.
  // Each uses those before it, and ends before them.
  std::unique_ptr<QueryTaps> taps_;
  std::unique_ptr<dns::SharedResolver> resolver_;
  std::unique_ptr<ZonePublisher> zones_;
  std::unique_ptr<dns::Server> server_;
  std::unique_ptr<dns::KernelCache> kernel_cache_;
  std::unique_ptr<dns::XdpFrontEnd> xdp_;
  WorkQueue resolver_changes_;  // They read files, which the control loop must not wait for.
  std::unique_ptr<DnsNetwork> network_;
  std::unique_ptr<UnresolvedHosts> unresolved_hosts_;
  Subscription source_, shown_cache_;
};

}  // namespace pharos::agent
