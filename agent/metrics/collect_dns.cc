// The metrics of DNS: queries, listeners, the forwarder, zone transfers and query logs.

#include <array>
#include <atomic>
#include <string>

#include "agent/metrics/collect.h"
#include "dns/forward/io/uv_resolver.h"
#include "dns/wire/type_names.h"
#include "dns/worker.h"

namespace pharos::agent {
namespace {

constexpr std::array<const char*, 10> kTypeNames = {"A",   "AAAA", "SRV", "TXT",   "PTR",
                                                    "ANY", "SOA",  "NS",  "CNAME", "other"};
static_assert(kTypeNames.size() == dns::kCountedTypes.size() + 1);
void CollectWorker(const dns::WorkerCounters& counters, Families& families) {
  families.Counter("pharos_dns_queries_total", "DNS messages received, by transport.",
                   counters.queries_udp.value(), {{"transport", "udp"}});
  for (size_t i = 0; i < kTypeNames.size(); ++i) {
    families.Counter("pharos_dns_questions_total", "DNS queries, by record type.",
                     counters.queries_by_type[i].value(), {{"type", kTypeNames[i]}});
  }
  for (size_t i = 0; i <= static_cast<size_t>(dns::Rcode::kRefused); ++i) {
    families.Counter("pharos_dns_replies_total", "DNS responses, by RCODE.",
                     counters.replies_by_rcode[i].value(),
                     {{"rcode", RcodeName(static_cast<dns::Rcode>(i))}});
  }
  const std::string cookies = "pharos_dns_cookies_total";
  const std::string cookies_help = "DNS queries with a cookie (RFC 7873), by validation result.";
  families.Counter(cookies, cookies_help, counters.cookies_client_only.value(),
                   {{"state", "client_only"}});
  families.Counter(cookies, cookies_help, counters.cookies_valid.value(), {{"state", "valid"}});
  families.Counter(cookies, cookies_help, counters.cookies_invalid.value(), {{"state", "invalid"}});
  families.Counter("pharos_dns_remote_total",
                   "DNS queries that waited for a catalog entry to be fetched from a server.",
                   counters.remote.value());
  families.Counter("pharos_dns_fast_path_total", "DNS queries answered on the fast path.",
                   counters.fast_path.value());
  families.Gauge("pharos_dns_prepared_query_cache_bytes",
                 "Size of cached prepared query results and filtered services in bytes.",
                 counters.prepared_choice_bytes.value());
  const dns::SigningCounters& signing = counters.signing;
  families.Counter("pharos_dnssec_responses_total", "Signed responses.",
                   signing.signed_replies.value());
  families.Counter("pharos_dnssec_signatures_total",
                   "Signatures that were computed because the cache had none.",
                   signing.signatures.value());
  const char* const unsigned_name = "pharos_dnssec_failures_total";
  const char* const unsigned_help = "Queries that could not be signed.";
  families.Counter(unsigned_name, unsigned_help, signing.without_key.value(),
                   {{"reason", "no_key"}});
  families.Counter(unsigned_name, unsigned_help, signing.limited.value(),
                   {{"reason", "rate_limit"}});
  families.Gauge("pharos_dnssec_cache_bytes", "Size of the signature cache in bytes.",
                 signing.cache_bytes.value());
  families.Counter("pharos_dns_stale_total",
                   "DNS queries received while the catalog was stale or too old to serve.",
                   counters.stale.value());
  families.Counter("pharos_dns_dropped_total", "DNS messages dropped without a response.",
                   counters.dropped.value());
  families.Counter("pharos_dns_forwarded_total",
                   "DNS queries for external names, answered by the cache or a recursor.",
                   counters.forwarded.value());
  families.Counter("pharos_dns_resolved_total",
                   "Catalog answers that needed a recursor to resolve a host name.",
                   counters.resolved.value());
  families.Counter("pharos_dns_refused_recursion_total",
                   "DNS queries for external names from clients that are not allowed recursion.",
                   counters.refused_recursion.value());
  // The resolver counts the hits of the general path under the same name.
  families.Counter("pharos_cache_hits_total", "Queries answered from the DNS cache.",
                   counters.fast_cache_hits.value());
  families.Counter("pharos_dns_rebindings_total",
                   "Recursor responses blocked because they contained private addresses.",
                   counters.rebindings.value());
  families.Counter("pharos_dns_refused_at_bound_total",
                   "DNS queries answered with SERVFAIL because too many were in flight.",
                   counters.refused_at_bound.value());
  families.Counter("pharos_dns_refused_at_client_bound_total",
                   "DNS queries answered with SERVFAIL because the client had too many in flight.",
                   counters.refused_at_client_bound.value());
  families.Counter("pharos_dns_shed_total",
                   "DNS queries dropped to make way for newer ones, by queue.",
                   counters.shed.value(), {{"where", "recursors"}});
  for (const DurationHistogram* latency : {&counters.latency, &counters.forwarded_latency}) {
    families.Histogram("pharos_dns_answer_seconds",
                       "Time to answer a DNS query, including any wait for a recursor.", *latency);
  }
}

// Nothing is counted where nothing is limited, but the families are there.
void CollectRateLimit(const dns::RateLimiter* limiter, Families& families) {
  const std::string limited = "pharos_dns_rate_limited_total";
  families.Counter(limited, "DNS responses over the rate limit, by action taken.",
                   limiter == nullptr ? 0 : limiter->counters().dropped.value(),
                   {{"verdict", "dropped"}});
  families.Counter(limited, "", limiter == nullptr ? 0 : limiter->counters().slipped.value(),
                   {{"verdict", "slipped"}});
  families.Counter("pharos_dns_rate_limit_evictions_total",
                   "Active rate limit buckets evicted by other clients.",
                   limiter == nullptr ? 0 : limiter->counters().evictions.value());
}

void CollectUdp(const dns::UdpCounters& udp, Families& families) {
  families.Counter("pharos_dns_udp_too_short_total", "UDP datagrams too short for a DNS header.",
                   udp.too_short.value());
  families.Counter("pharos_dns_udp_send_failed_total", "UDP responses that could not be sent.",
                   udp.replies.send_failed.value());
  families.Counter("pharos_dns_udp_merged_total",
                   "UDP responses passed to the kernel together with others for the same client.",
                   udp.replies.merged.value());
  families.Counter("pharos_dns_shed_total", "", udp.shed.value(), {{"where", "socket"}});
  families.Counter("pharos_dns_udp_kernel_dropped_total",
                   "UDP datagrams dropped by the kernel because a socket queue was full.",
                   udp.kernel_dropped.value());
  families.Counter("pharos_dns_udp_batches_total", "Batches of UDP datagrams.",
                   udp.batches.value());
}

void CollectEncrypted(const dns::TcpCounters& tcp, Families& families) {
  const char* const transport = dns::TransportName(tcp.transport);
  families.Gauge("pharos_dns_tls_connections", "Open encrypted DNS connections, by transport.",
                 tcp.open.value(), {{"transport", transport}});
  for (const auto& [result, counter] : {std::pair{"full", &tcp.handshakes_full},
                                        {"resumed", &tcp.handshakes_resumed},
                                        {"failed", &tcp.handshakes_failed},
                                        {"timeout", &tcp.handshakes_timed_out},
                                        {"overload", &tcp.handshakes_shed}}) {
    families.Counter("pharos_dns_tls_handshakes_total",
                     "TLS handshakes of DNS clients, by transport and result.", counter->value(),
                     {{"transport", transport}, {"result", result}});
  }
  if (tcp.transport != Transport::kHttps) return;
  families.Counter("pharos_dns_https_rejected_total",
                   "DNS over HTTPS requests answered with an HTTP error.",
                   tcp.rejected_requests.value());
}

void CollectTcp(const dns::TcpCounters& tcp, Families& families) {
  families.Counter("pharos_dns_queries_total", "", tcp.received.value(),
                   {{"transport", dns::TransportName(tcp.transport)}});
  if (dns::IsEncrypted(tcp.transport)) CollectEncrypted(tcp, families);
  families.Gauge("pharos_dns_tcp_connections", "Open DNS TCP connections.", tcp.open.value());
  families.Counter("pharos_dns_tcp_accepted_total", "DNS TCP connections accepted.",
                   tcp.accepted.value());
  const std::string closed = "pharos_dns_tcp_closed_total";
  families.Counter(closed, "DNS TCP connections closed, by reason.", tcp.closed_idle.value(),
                   {{"reason", "idle"}});
  families.Counter(closed, "", tcp.closed_under_pressure.value(), {{"reason", "pressure"}});
  families.Counter(closed, "", tcp.closed_at_cap.value(), {{"reason", "connection cap"}});
  families.Counter(closed, "", tcp.closed_at_client_cap.value(), {{"reason", "client cap"}});
  families.Counter(closed, "", tcp.closed_for_memory.value(), {{"reason", "memory"}});
  families.Counter("pharos_dns_tcp_refused_total",
                   "DNS TCP connections refused at the per-client limit.",
                   tcp.refused_at_client_cap.value());
}

void CollectUpstream(const dns::UpstreamHealth& health, bool is_failing, Families& families) {
  const Labels upstream = {{"upstream", health.upstream().ToString()}};
  const dns::UpstreamCounters& counters = health.counters();
  families.Counter("pharos_upstream_queries_total", "Queries sent, by recursor.",
                   counters.queries.value(), upstream);
  families.Counter("pharos_upstream_replies_total", "Responses accepted, by recursor.",
                   counters.replies.value(), upstream);
  families.Counter("pharos_upstream_failures_total",
                   "Queries that timed out, lost their connection or got an error, by recursor.",
                   counters.failures.value(), upstream);
  families.Gauge("pharos_upstream_down", "1 if the recursor is not responding.",
                 counters.down.value() == 0 ? 0 : 1, upstream);
  families.Gauge("pharos_upstream_failing", "1 if the recursor responds only with errors.",
                 is_failing ? 1 : 0, upstream);
  families.Gauge("pharos_upstream_looping",
                 "1 if the recursor forwards queries back to this agent.",
                 counters.looping.value() == 0 ? 0 : 1, upstream);
  families.Histogram("pharos_upstream_round_trip_seconds", "Round-trip time, by recursor.",
                     counters.round_trips, upstream);
}

void CollectConnections(const dns::UpstreamConnections& connections, Families& families) {
  const dns::DotCounters& tls = connections.dot_counters();
  families.Gauge("pharos_forwarder_tls_connections", "Open TLS connections to recursors.",
                 tls.open.value());
  families.Counter("pharos_forwarder_tls_connections_total",
                   "TLS connection attempts to recursors.", tls.connections.value());
  families.Counter("pharos_forwarder_tls_failures_total", "Failed TLS connections to recursors.",
                   tls.failures.value());
  families.Counter("pharos_forwarder_tcp_refused_total",
                   "Queries not sent over TCP because too many connections were open.",
                   connections.tcp_refused().value());
}

// By one DNS thread.
void CollectCacheUse(const dns::CacheCounters& cache, Families& families) {
  families.Counter("pharos_cache_hits_total", "Queries answered from the DNS cache.",
                   cache.hits.value());
  families.Counter("pharos_cache_misses_total", "Queries not found in the DNS cache.",
                   cache.misses.value());
  families.Counter("pharos_cache_stale_total",
                   "Expired answers served because no recursor responded.", cache.stale.value());
}

void CollectForwarder(const dns::ForwarderCounters& forwarder, const dns::CacheCounters& cache,
                      Families& families) {
  families.Counter("pharos_forwarder_queries_total", "Queries sent to recursors.",
                   forwarder.queries.value());
  families.Counter("pharos_forwarder_replies_total", "Responses accepted from recursors.",
                   forwarder.replies.value());
  const std::string failed = "pharos_forwarder_failures_total";
  families.Counter(failed, "Failed queries to recursors, by reason.", forwarder.timeouts.value(),
                   {{"reason", "timeout"}});
  families.Counter(failed, "", forwarder.failures.value(), {{"reason", "failure"}});
  families.Counter(failed, "", forwarder.mismatches.value(), {{"reason", "mismatch"}});
  families.Counter(failed, "", forwarder.wrong_case.value(), {{"reason", "wrong case"}});
  families.Counter(failed, "", forwarder.malformed.value(), {{"reason", "malformed"}});
  families.Counter("pharos_forwarder_tcp_total", "Queries to recursors retried over TCP.",
                   forwarder.tcp.value());
  families.Counter("pharos_forwarder_tls_total", "Queries sent to recursors over TLS.",
                   forwarder.tls.value());
  families.Counter("pharos_forwarder_loops_total",
                   "Queries sent by this agent that looped back to it.", forwarder.loops.value());
  families.Counter("pharos_forwarder_coalesced_total",
                   "Queries merged with an identical query in flight.",
                   forwarder.coalesced.value());
  families.Counter("pharos_forwarder_dropped_total",
                   "Queries dropped because too many were in flight.", forwarder.dropped.value());
  families.Counter("pharos_forwarder_unanswered_total", "Queries that no recursor answered.",
                   forwarder.unanswered.value());
  families.Gauge("pharos_forwarder_in_flight", "Queries in flight to recursors.",
                 forwarder.in_flight.value());
  families.Counter("pharos_cache_failures_total", "Queries answered with a cached failure.",
                   forwarder.cached_failures.value());
  families.Counter("pharos_cache_evictions_total",
                   "Entries evicted because the DNS cache was full.", cache.evictions.value());
  families.Counter("pharos_cache_stale_total",
                   "Expired answers served because no recursor responded.", cache.stale.value());
  families.Counter("pharos_cache_prefetches_total",
                   "DNS cache entries refreshed before they expired.", forwarder.renewed.value());
  families.Counter("pharos_cache_flushed_total", "Entries flushed from the DNS cache on request.",
                   cache.flushed.value());
  families.Gauge("pharos_cache_entries", "Entries in the DNS cache.", cache.entries.value());
  families.Gauge("pharos_cache_bytes", "Size of the DNS cache in bytes.", cache.octets.value());
}

}  // namespace

void CollectDns(dns::Server& dns, dns::SharedResolver& resolver, Families& families) {
  dns.ForEachThread([&families](dns::ThreadHandler& handler, int) {
    auto& worker = static_cast<dns::Worker&>(handler);
    CollectWorker(worker.counters(), families);
    CollectRateLimit(worker.rate_limiter(), families);
    const auto& client = static_cast<const dns::ResolverClient&>(worker.resolver());
    CollectCacheUse(client.cache_counters(), families);
  });
  const dns::Forwarder* forwarder = nullptr;                    // Its counters need no lock.
  std::vector<std::pair<dns::UpstreamHandle, bool>> upstreams;  // With whether each is failing.
  resolver.forwarder().Use([&](const dns::Forwarder& locked) {
    forwarder = &locked;
    for (const dns::UpstreamHandle& upstream : locked.upstreams())
      upstreams.emplace_back(upstream, upstream->Failure(MonotonicTime::Now()).has_value());
  });
  CollectForwarder(forwarder->counters(), forwarder->cache_counters(), families);
  resolver.Run(
      [&](dns::UvResolver& streams) { CollectConnections(streams.connections(), families); });
  for (const auto& [upstream, is_failing] : upstreams)
    CollectUpstream(*upstream, is_failing, families);
  dns.ReadCounters(
      {.udp = [&families](const dns::UdpCounters& udp) { CollectUdp(udp, families); },
       .tcp = [&families](const dns::TcpCounters& tcp) { CollectTcp(tcp, families); }});
  families.Gauge("pharos_dns_tls_handshake_queue_bytes",
                 "Size of TLS handshake messages that wait to be processed, in bytes.",
                 dns.QueuedHandshakeBytes());
}

void CollectZones(const ZonePublisher& zones, Families& families) {
  const ZoneFigures figures = zones.figures();
  const dns::ZoneStore::Counters& sent = zones.store().counters();
  const auto count = [](const std::atomic<uint64_t>& counter) {
    return static_cast<double>(counter.load(std::memory_order_relaxed));
  };
  families.Gauge("pharos_zone_serial",
                 "Serial number of the zone served to secondaries; 0 if there is none.",
                 figures.serial);
  families.Gauge("pharos_zone_records", "Records in the zone.", figures.records);
  families.Gauge("pharos_zone_changes_kept", "Earlier zone versions available for IXFR.",
                 figures.changes_kept);
  const std::string transfers = "pharos_zone_transfers_total";
  const std::string help = "Zone transfer requests, by type of response.";
  families.Counter(transfers, help, count(sent.whole), {{"answer", "zone"}});
  families.Counter(transfers, help, count(sent.changes), {{"answer", "changes"}});
  families.Counter(transfers, help, count(sent.unchanged), {{"answer", "serial"}});
  families.Counter(transfers, help, count(sent.refused), {{"answer", "refused"}});
  families.Gauge("pharos_zone_transfers_under_way", "Zone transfers in progress.",
                 count(sent.under_way));
  families.Counter("pharos_zone_sent_octets_total", "Bytes sent in zone transfers.",
                   count(sent.octets));
  const std::string notify = "pharos_zone_notify_total";
  const std::string notify_help = "NOTIFY messages sent to secondaries, and their responses.";
  families.Counter(notify, notify_help, figures.notify.sent, {{"message", "sent"}});
  families.Counter(notify, notify_help, figures.notify.answered, {{"message", "answered"}});
  families.Counter(notify, notify_help, figures.notify.refused, {{"message", "refused"}});
  const std::string updated = "pharos_zone_update_records_total";
  const std::string updated_help = "Records written to the zone_update primary.";
  families.Counter(updated, updated_help, figures.update.records_added, {{"change", "added"}});
  families.Counter(updated, updated_help, figures.update.records_removed, {{"change", "removed"}});
  families.Counter(updated, updated_help, figures.update.refused_records, {{"change", "refused"}});
  families.Counter("pharos_zone_update_failures_total",
                   "Failed requests to the zone_update primary.", figures.update.failures);
  families.Counter(
      "pharos_zone_update_repairs_total",
      "Reconciliations after a third party changed the zone on the zone_update primary.",
      figures.update.repairs);
  families.Gauge("pharos_zone_update_backlog",
                 "Records waiting to be written to the zone_update primary.",
                 figures.update_backlog);
  families.Gauge("pharos_zone_update_refused",
                 "Records that the zone_update primary has refused and that wait for a retry.",
                 figures.update_refused);
  families.Gauge("pharos_zone_problems",
                 "Problems with secondaries or the zone_update primary, as doctor lists them.",
                 figures.problems.size());
}

void CollectTaps(const TapCounts& counts, Families& families) {
  families.Gauge("pharos_dnstap_connected", "1 if a dnstap collector is connected.",
                 counts.dnstap.connected ? 1 : 0);
  families.Counter("pharos_dnstap_sent_total", "dnstap frames sent.", counts.dnstap.sent);
  const std::string dropped = "pharos_dnstap_dropped_total";
  families.Counter(dropped, "dnstap frames dropped, by reason.", counts.dnstap.dropped_queue_full,
                   {{"reason", "queue full"}});
  families.Counter(dropped, "", counts.dnstap.dropped_unconnected, {{"reason", "not connected"}});
  families.Counter("pharos_query_log_lines_total", "Lines written to the query log.",
                   counts.log_lines);
  families.Counter("pharos_query_log_dropped_total",
                   "Query log lines dropped because the queue was full or a write failed.",
                   counts.log_dropped);
}

}  // namespace pharos::agent
