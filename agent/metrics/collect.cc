#include "agent/metrics/collect.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <string>

#include "absl/strings/ascii.h"
#include "agent/local/leases.h"
#include "base/blob.h"
#include "base/log.h"
#include "base/version.h"
#include "dns/forward/uv_resolver.h"
#include "dns/worker.h"
#include "http/api/api.h"
#include "http/json/shapes.h"
#include "http/server/server_thread.h"
#include "registry/check_definition.h"

namespace pharos::agent {
namespace {

constexpr std::array<const char*, 6> kRcodeNames = {"NOERROR",  "FORMERR", "SERVFAIL",
                                                    "NXDOMAIN", "NOTIMP",  "REFUSED"};
constexpr std::array<const char*, 10> kTypeNames = {"A",   "AAAA", "SRV", "TXT",   "PTR",
                                                    "ANY", "SOA",  "NS",  "CNAME", "other"};
static_assert(kTypeNames.size() == dns::kCountedTypes.size() + 1);
constexpr std::array<const char*, 6> kStatusClasses = {"other", "1xx", "2xx", "3xx", "4xx", "5xx"};

void CollectWorker(const dns::WorkerCounters& counters, Families& families) {
  const std::string queries = "pharos_dns_queries_total";
  families.Counter(queries, "DNS messages received, by transport.", counters.queries_udp.value(),
                   {{"transport", "udp"}});
  families.Counter(queries, "", counters.queries_tcp.value(), {{"transport", "tcp"}});
  for (size_t i = 0; i < kTypeNames.size(); ++i) {
    families.Counter("pharos_dns_questions_total", "DNS queries, by record type.",
                     counters.queries_by_type[i].value(), {{"type", kTypeNames[i]}});
  }
  for (size_t i = 0; i < kRcodeNames.size(); ++i) {
    families.Counter("pharos_dns_replies_total", "DNS responses, by RCODE.",
                     counters.replies_by_rcode[i].value(), {{"rcode", kRcodeNames[i]}});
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
                 static_cast<double>(counters.prepared_choice_bytes.value()));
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
  families.Histogram(
      "pharos_dns_answer_seconds",
      "Time from the first query of a batch to its last response, sampled every 16th batch.",
      counters.latency);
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

void CollectTcp(const dns::TcpCounters& tcp, Families& families) {
  families.Gauge("pharos_dns_tcp_connections", "Open DNS TCP connections.",
                 static_cast<double>(tcp.open.value()));
  families.Counter("pharos_dns_tcp_accepted_total", "DNS TCP connections accepted.",
                   tcp.accepted.value());
  const std::string closed = "pharos_dns_tcp_closed_total";
  families.Counter(closed, "DNS TCP connections closed, by reason.", tcp.closed_idle.value(),
                   {{"reason", "idle"}});
  families.Counter(closed, "", tcp.closed_under_pressure.value(), {{"reason", "pressure"}});
  families.Counter(closed, "", tcp.closed_at_cap.value(), {{"reason", "connection cap"}});
  families.Counter(closed, "", tcp.closed_at_client_cap.value(), {{"reason", "client cap"}});
  families.Counter("pharos_dns_tcp_refused_total",
                   "DNS TCP connections refused at the per-client limit.",
                   tcp.refused_at_client_cap.value());
}

void CollectUpstream(const dns::UpstreamHealth& health, Families& families) {
  const Labels upstream = {{"upstream", health.upstream().ToString()}};
  const dns::UpstreamCounters& counters = health.counters();
  families.Counter("pharos_upstream_queries_total", "Queries sent, by recursor.",
                   counters.queries.value(), upstream);
  families.Counter("pharos_upstream_replies_total", "Responses accepted, by recursor.",
                   counters.replies.value(), upstream);
  families.Counter("pharos_upstream_failures_total",
                   "Queries that timed out, were refused or lost their connection, by recursor.",
                   counters.failures.value(), upstream);
  families.Gauge("pharos_upstream_down",
                 "1 if the recursor is skipped because it is not responding.",
                 counters.down.value() == 0 ? 0 : 1, upstream);
  families.Gauge("pharos_upstream_looping",
                 "1 if the recursor is skipped because it forwards to this agent.",
                 counters.looping.value() == 0 ? 0 : 1, upstream);
  families.Histogram("pharos_upstream_round_trip_seconds", "Round-trip time, by recursor.",
                     counters.round_trips, upstream);
}

void CollectConnections(const dns::UvResolver& resolver, Families& families) {
  const dns::DotCounters& tls = resolver.dot_counters();
  families.Gauge("pharos_forwarder_tls_connections", "Open TLS connections to recursors.",
                 static_cast<double>(tls.open.value()));
  families.Counter("pharos_forwarder_tls_connections_total",
                   "TLS connection attempts to recursors.", tls.connections.value());
  families.Counter("pharos_forwarder_tls_failures_total", "Failed TLS connections to recursors.",
                   tls.failures.value());
  families.Counter("pharos_forwarder_tcp_refused_total",
                   "Queries not sent over TCP because too many connections were open.",
                   resolver.tcp_refused().value());
}

// By one DNS thread.
void CollectCacheUse(const dns::CacheCounters& cache, Families& families) {
  families.Counter("pharos_cache_hits_total", "Queries answered from the DNS cache.",
                   cache.hits.value());
  families.Counter("pharos_cache_misses_total", "Queries not found in the DNS cache.",
                   cache.misses.value());
  families.Counter("pharos_cache_stale_total",
                   "Expired answers served because no recursor responded.", cache.stale.value());
  families.Counter("pharos_cache_failures_total", "Queries answered with a cached failure.",
                   cache.failures.value());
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
                 static_cast<double>(forwarder.in_flight.value()));
  families.Counter("pharos_cache_evictions_total",
                   "Entries evicted because the DNS cache was full.", cache.evictions.value());
  families.Counter("pharos_cache_stale_total",
                   "Expired answers served because no recursor responded.", cache.stale.value());
  families.Counter("pharos_cache_prefetches_total",
                   "DNS cache entries refreshed before they expired.", forwarder.renewed.value());
  families.Counter("pharos_cache_flushed_total", "Entries flushed from the DNS cache on request.",
                   cache.flushed.value());
  families.Gauge("pharos_cache_entries", "Entries in the DNS cache.",
                 static_cast<double>(cache.entries.value()));
  families.Gauge("pharos_cache_bytes", "Size of the DNS cache in bytes.",
                 static_cast<double>(cache.octets.value()));
}

// The resident memory, by /proc/self/statm.
double ResidentOctets() {
  std::ifstream file("/proc/self/statm");
  uint64_t total_pages = 0, resident_pages = 0;
  file >> total_pages >> resident_pages;
  return static_cast<double>(resident_pages) * static_cast<double>(sysconf(_SC_PAGESIZE));
}

double OpenFiles() {
  std::error_code error;
  int count = 0;
  for (std::filesystem::directory_iterator file("/proc/self/fd", error), end; !error && file != end;
       file.increment(error)) {
    ++count;
  }
  return std::max(count - 1, 0);  // One of them reads the folder.
}

double Seconds(const timeval& time) {
  return static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_usec) / 1e6;
}

void CollectRaft(const cluster::CatalogAccess& catalog, Families& families) {
  const cluster::ConsensusCounters& counters = catalog.counters();
  const auto gauge = [&families](const char* name, const char* help, double value) {
    families.Gauge(name, help, value);
  };
  const auto counter = [&families](const char* name, const char* help, uint64_t value) {
    families.Counter(name, help, static_cast<double>(value));
  };
  gauge("pharos_raft_leader", "1 if this server is the leader.", catalog.is_leader() ? 1 : 0);
  gauge("pharos_raft_has_leader", "1 if this server knows of a leader.",
        catalog.has_leader() ? 1 : 0);
  gauge("pharos_raft_last_contact_seconds",
        "Time since the last contact with the leader; 0 on the leader.",
        absl::ToDoubleSeconds(catalog.last_contact()));
  gauge("pharos_raft_term", "Current Raft term.", static_cast<double>(counters.term));
  gauge("pharos_raft_commit_index", "Index of the last committed log entry.",
        static_cast<double>(counters.commit_index));
  gauge("pharos_raft_applied_index", "Index of the last applied log entry.",
        static_cast<double>(counters.applied_index));
  gauge("pharos_raft_last_index", "Index of the last log entry.",
        static_cast<double>(counters.last_index));
  gauge("pharos_raft_snapshot_index", "Index of the last log entry in the latest snapshot.",
        static_cast<double>(counters.snapshot_index));
  gauge("pharos_raft_log_bytes", "Size of the entries in the Raft log in bytes.",
        static_cast<double>(counters.log_bytes));
  gauge("pharos_state_bytes", "Estimated memory of the catalog, ACLs, keys and sessions in bytes.",
        static_cast<double>(counters.state_bytes));
  gauge("pharos_state_max_bytes", "Limit of the state in bytes: the lowest of all servers.",
        static_cast<double>(counters.state_bytes_max));
  counter("pharos_state_refused_writes_total",
          "Writes that this server refused as the leader because the state was full.",
          counters.state_refused);
  gauge("pharos_raft_proposal_bytes", "Size of pending proposals in bytes.",
        static_cast<double>(counters.proposal_bytes));
  gauge("pharos_raft_verified_index",
        "Last index at which this server's data matched those of a majority.",
        static_cast<double>(counters.verified_index));
  counter("pharos_raft_messages_invalid_total",
          "Incoming Raft messages dropped because they were malformed or contradicted the log.",
          counters.messages_invalid);
  gauge("pharos_raft_voters", "Voting servers.", static_cast<double>(counters.voters));
  counter("pharos_raft_leader_changes_total", "Leader changes seen by this server.",
          counters.leader_changes);
  counter("pharos_raft_forwarded_total", "Writes forwarded to the leader.", counters.forwarded);
  counter("pharos_raft_unknown_outcomes_total", "Writes whose outcome is unknown.",
          counters.unknown_outcomes);
  counter("pharos_raft_confirm_rounds_total",
          "Rounds in which this server verified its leadership.", counters.confirm_rounds);
  counter("pharos_raft_snapshots_taken_total", "Snapshots written.", counters.snapshots_taken);
  counter("pharos_raft_snapshots_installed_total", "Snapshots installed from a leader.",
          counters.snapshots_installed);
  counter("pharos_raft_snapshots_sent_total", "Snapshots sent to other servers.",
          counters.snapshots_sent);
  counter("pharos_raft_snapshots_failed_total", "Snapshots that could not be written.",
          counters.snapshots_failed);
  counter("pharos_raft_messages_dropped_total",
          "Outgoing Raft messages dropped because the queue was full or the peer was unreachable.",
          counters.messages_dropped);
  counter("pharos_raft_inbox_dropped_total",
          "Incoming Raft messages dropped because the queue was full.", counters.inbox_dropped);
  counter("pharos_raft_disk_full_total", "Times the disk holding the Raft log was full.",
          counters.disk_full);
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
  resolver.Run([&families](dns::UvResolver& shared) {
    CollectForwarder(shared.counters(), shared.cache_counters(), families);
    CollectConnections(shared, families);
    for (const dns::UpstreamHandle& upstream : shared.upstreams()) {
      CollectUpstream(*upstream, families);
    }
  });
  dns.ReadCounters(
      {.udp = [&families](const dns::UdpCounters& udp) { CollectUdp(udp, families); },
       .tcp = [&families](const dns::TcpCounters& tcp) { CollectTcp(tcp, families); }});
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
  families.Gauge("pharos_zone_records", "Records in the zone.",
                 static_cast<double>(figures.records));
  families.Gauge("pharos_zone_changes_kept", "Earlier zone versions available for IXFR.",
                 static_cast<double>(figures.changes_kept));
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
  families.Counter(notify, notify_help, static_cast<double>(figures.notify.sent),
                   {{"message", "sent"}});
  families.Counter(notify, notify_help, static_cast<double>(figures.notify.answered),
                   {{"message", "answered"}});
  families.Counter(notify, notify_help, static_cast<double>(figures.notify.refused),
                   {{"message", "refused"}});
  const std::string updated = "pharos_zone_update_records_total";
  const std::string updated_help = "Records written to the zone_update primary.";
  families.Counter(updated, updated_help, static_cast<double>(figures.update.records_added),
                   {{"change", "added"}});
  families.Counter(updated, updated_help, static_cast<double>(figures.update.records_removed),
                   {{"change", "removed"}});
  families.Counter(updated, updated_help, static_cast<double>(figures.update.refused_records),
                   {{"change", "refused"}});
  families.Counter("pharos_zone_update_failures_total",
                   "Failed requests to the zone_update primary.",
                   static_cast<double>(figures.update.failures));
  families.Counter(
      "pharos_zone_update_repairs_total",
      "Reconciliations after a third party changed the zone on the zone_update primary.",
      static_cast<double>(figures.update.repairs));
  families.Gauge("pharos_zone_update_backlog",
                 "Records waiting to be written to the zone_update primary.",
                 static_cast<double>(figures.update_backlog));
  families.Gauge("pharos_zone_update_refused",
                 "Records that the zone_update primary has refused and that wait for a retry.",
                 static_cast<double>(figures.update_refused));
  families.Gauge("pharos_zone_problems",
                 "Problems with secondaries or the zone_update primary, as doctor lists them.",
                 static_cast<double>(figures.problems.size()));
}

void CollectTaps(const TapCounts& counts, Families& families) {
  families.Gauge("pharos_dnstap_connected", "1 if a dnstap collector is connected.",
                 counts.dnstap.connected ? 1 : 0);
  families.Counter("pharos_dnstap_sent_total", "dnstap frames sent.",
                   static_cast<double>(counts.dnstap.sent));
  const std::string dropped = "pharos_dnstap_dropped_total";
  families.Counter(dropped, "dnstap frames dropped, by reason.",
                   static_cast<double>(counts.dnstap.dropped_queue_full),
                   {{"reason", "queue full"}});
  families.Counter(dropped, "", static_cast<double>(counts.dnstap.dropped_unconnected),
                   {{"reason", "not connected"}});
  families.Counter("pharos_query_log_lines_total", "Lines written to the query log.",
                   static_cast<double>(counts.log_lines));
  families.Counter("pharos_query_log_dropped_total",
                   "Query log lines dropped because the queue was full or a write failed.",
                   static_cast<double>(counts.log_dropped));
}

void CollectHttp(http::Server& http, Families& families) {
  http.ForEachEndpoint([&families](std::string_view group, const http::EndpointCounters& endpoint) {
    const std::string name(group);
    for (size_t i = 0; i < kStatusClasses.size(); ++i) {
      const uint64_t count = endpoint.responses[i].value();
      // Only classes that were seen, but one, so that the family is always there.
      if (count == 0 && i != 2) continue;
      families.Counter("pharos_http_responses_total",
                       "HTTP responses, by endpoint group and status class.", count,
                       {{"endpoint", name}, {"status", kStatusClasses[i]}});
    }
    families.Histogram(
        "pharos_http_request_seconds",
        "Time from receiving a complete request to responding, excluding blocking queries.",
        endpoint.duration, {{"endpoint", name}});
  });
  const http::ServerCounters counters = http.counters();
  families.Gauge("pharos_http_connections", "Open HTTP connections.",
                 static_cast<double>(counters.open));
  families.Gauge("pharos_spool_bytes", "Size of the temporary files of snapshots in transit.",
                 static_cast<double>(Blob::spooled_bytes()));
  families.Counter("pharos_http_accepted_total", "HTTP connections accepted.", counters.accepted);
  const std::string refused = "pharos_http_refused_total";
  families.Counter(refused, "HTTP connections and requests refused, by reason.",
                   counters.closed_at_cap, {{"reason", "connection cap"}});
  families.Counter(refused, "", counters.closed_at_client_cap, {{"reason", "client cap"}});
  families.Counter(refused, "", counters.malformed, {{"reason", "malformed"}});
  families.Counter(refused, "", counters.timed_out, {{"reason", "timeout"}});
  families.Counter(refused, "", counters.too_large, {{"reason", "too large"}});
  families.Counter(refused, "", counters.tls_failed, {{"reason", "TLS"}});
  families.Counter("pharos_http_received_bytes_total", "Bytes received from HTTP clients.",
                   counters.octets_in);
  families.Counter("pharos_http_sent_bytes_total", "Bytes sent to HTTP clients.",
                   counters.octets_out);
  http.ForEachThread([&families](http::ThreadHandler& handler, int) {
    const http::WatcherCounters watchers = static_cast<http::Api&>(handler).watchers().counters();
    families.Gauge("pharos_http_blocking_queries", "Blocking queries in progress.",
                   static_cast<double>(watchers.waiting));
    const std::string ended = "pharos_http_blocking_queries_ended_total";
    families.Counter(ended, "Completed blocking queries, by cause.", watchers.woken,
                     {{"by", "change"}});
    families.Counter(ended, "", watchers.timed_out, {{"by", "timeout"}});
    families.Counter("pharos_http_encoded_total", "Catalog responses encoded as JSON.",
                     watchers.encoded);
    families.Gauge("pharos_http_response_cache_bytes",
                   "Size of cached catalog responses in bytes, up to 16 MiB per HTTP thread.",
                   static_cast<double>(watchers.cached_bytes));
  });
}

void CollectGrpc(const rpc::Server& server, Families& families) {
  const net::GrpcPorts::Counts connections = server.connections();
  if (connections.open) {
    families.Gauge("pharos_grpc_connections", "Open gRPC connections.",
                   static_cast<double>(*connections.open));
  }
  families.Counter("pharos_grpc_accepted_total", "gRPC connections accepted.",
                   connections.accepted);
  families.Counter("pharos_grpc_connections_refused_total",
                   "gRPC connections refused at the connection limit.", connections.refused);
  const rpc::RpcCounters& counters = server.counters();
  const std::string streams = "pharos_grpc_streams";
  families.Gauge(streams, "Open gRPC streams, by kind.", static_cast<double>(counters.hold_streams),
                 {{"kind", "hold"}});
  families.Gauge(streams, "", static_cast<double>(counters.watch_streams), {{"kind", "watch"}});
  families.Gauge(streams, "", static_cast<double>(counters.health_streams), {{"kind", "health"}});
  families.Gauge(streams, "", static_cast<double>(counters.xds_streams), {{"kind", "xds"}});
  families.Counter("pharos_grpc_calls_total", "Unary gRPC calls received.", counters.calls);
  families.Counter("pharos_grpc_invalid_total", "gRPC requests rejected as invalid.",
                   counters.invalid);
  families.Counter("pharos_grpc_streams_refused_total",
                   "gRPC streams refused because too many were open.", counters.refused_streams);
  families.Counter("pharos_grpc_streams_stalled_total",
                   "gRPC streams closed because the client stopped reading.", counters.stalled);
  families.Counter("pharos_grpc_holds_lost_total", "Hold streams that ended without a release.",
                   counters.lost_streams);
  families.Gauge("pharos_grpc_views", "Distinct result sets maintained for gRPC watchers.",
                 static_cast<double>(counters.views));
  families.Counter("pharos_grpc_encoded_total", "Messages encoded for gRPC watchers.",
                   counters.encoded);
  families.Counter("pharos_grpc_sent_total", "Messages sent to gRPC watchers.", counters.sent);
  families.Counter("pharos_grpc_caught_up_total",
                   "gRPC watchers that fell behind and were sent the full set.",
                   counters.caught_up);
  families.Counter("pharos_grpc_xds_nacks_total", "xDS resources rejected by a client.",
                   counters.xds_nacks);
  families.Histogram("pharos_grpc_hold_change_seconds",
                     "Time to answer a request on a Hold stream.", counters.hold_changes);
}

void CollectParts(const cluster::PartCacheCounters& counters, Families& families) {
  const auto counter = [&families](const char* name, const char* help, uint64_t value) {
    families.Counter(name, help, static_cast<double>(value));
  };
  families.Gauge("pharos_parts", "Cached catalog entries.", static_cast<double>(counters.parts));
  families.Gauge("pharos_parts_bytes", "Size of cached catalog entries in bytes.",
                 static_cast<double>(counters.part_octets));
  counter("pharos_parts_wanted_total", "Requests for a catalog entry that was not cached.",
          counters.wanted);
  counter("pharos_parts_refused_total", "Catalog entries refused because the cache was full.",
          counters.refused);
  counter("pharos_parts_failed_total", "Subscriptions to a catalog entry that failed.",
          counters.failed);
  counter("pharos_parts_idle_total", "Cached catalog entries evicted as idle.", counters.idle);
  counter("pharos_parts_evicted_total", "Cached catalog entries evicted to free space.",
          counters.evicted);
  counter("pharos_parts_messages_total", "Updates received for cached catalog entries.",
          counters.messages);
  counter("pharos_parts_octets_total", "Bytes of updates received for cached catalog entries.",
          counters.octets);
  counter("pharos_parts_kept_total",
          "Times a client agent saved its cached catalog entries to disk.", counters.kept);
  counter("pharos_parts_keep_failures_total", "Failures to save cached catalog entries to disk.",
          counters.keep_failures);
  counter("pharos_forwarded_http_total", "HTTP requests forwarded to another agent.",
          counters.http);
  families.Gauge("pharos_forwarded_http_bytes",
                 "Size of the bodies of forwarded HTTP requests in flight, in bytes.",
                 static_cast<double>(counters.http_bytes));
}

namespace {

// Of a client agent, how it follows the servers; of a server, how it is followed.
void CollectReplication(const cluster::CatalogAccess& catalog, Families& families) {
  const auto gauge = [&families](const char* name, const char* help, uint64_t value) {
    families.Gauge(name, help, static_cast<double>(value));
  };
  const auto counter = [&families](const char* name, const char* help, uint64_t value) {
    families.Counter(name, help, static_cast<double>(value));
  };
  if (const cluster::ReplicaCounters* const replica = catalog.replica_counters()) {
    gauge("pharos_replica_connected", "1 if this client agent is following a server's catalog.",
          replica->connected);
    gauge("pharos_replica_index", "Index of the last log entry in the catalog replica.",
          replica->index);
    gauge("pharos_replica_last_contact_seconds",
          "Time since the last contact with the leader, through a server.",
          static_cast<uint64_t>(absl::ToInt64Seconds(catalog.last_contact())));
    counter("pharos_replica_moves_total", "Times this agent started following a server.",
            replica->moves);
    counter("pharos_replica_failures_total", "Failures of the server being followed.",
            replica->failures);
    counter("pharos_replica_images_total", "Catalog snapshots received from servers.",
            replica->images);
    counter("pharos_replica_changes_total", "Catalog changes received from servers.",
            replica->changes);
    counter("pharos_replica_octets_total", "Bytes of catalog snapshots and changes received.",
            replica->octets);
    counter("pharos_replica_forwarded_total", "Writes forwarded to a server.", replica->forwarded);
    counter("pharos_replica_reads_asked_total", "Read index requests sent to a server.",
            replica->reads_asked);
    counter("pharos_replica_local_changes_total",
            "Changes to this node applied locally while no server was reachable.",
            replica->local_changes);
    counter("pharos_replica_kept_total", "Times the replica was saved to disk.", replica->kept);
    counter("pharos_replica_keep_failures_total", "Failures to save the replica to disk.",
            replica->keep_failures);
    gauge("pharos_replica_kept_bytes", "Size of the replica on disk in bytes.",
          replica->kept_octets);
  }
  if (const cluster::CatalogStreamCounters* const stream = catalog.stream_counters()) {
    gauge("pharos_stream_followers", "Agents following this server's catalog.", stream->followers);
    gauge("pharos_rpc_connections_waiting",
          "Connections to the server port that wait for their handshake.",
          stream->connections_waiting);
    gauge("pharos_stream_ring_changes", "Catalog changes buffered for followers.",
          stream->ring_changes);
    gauge("pharos_stream_ring_bytes", "Size of the changes buffered for followers in bytes.",
          stream->ring_octets);
    counter("pharos_stream_refused_total",
            "Agents refused at the follower limit or for being in another datacenter.",
            stream->refused);
    counter("pharos_stream_resumed_total", "Followers that resumed from their last index.",
            stream->resumed);
    counter("pharos_stream_images_made_total", "Catalog snapshots serialized for followers.",
            stream->images_made);
    counter("pharos_stream_images_sent_total", "Catalog snapshot transfers started.",
            stream->images_sent);
    counter("pharos_stream_left_behind_total",
            "Followers that fell behind and were sent a snapshot.", stream->left_behind);
    counter("pharos_stream_messages_total", "Messages sent to followers.", stream->messages);
    counter("pharos_stream_octets_total", "Bytes sent to followers.", stream->octets);
  }
}

}  // namespace

CatalogCounts CollectCatalog(const cluster::CatalogAccess& catalog, absl::Time now,
                             Families& families) {
  std::array<uint64_t, 3> instances{}, checks{};
  uint64_t nodes = 0, services = 0, index = 0;
  int64_t changed_unix_s = 0;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog.published());
    index = snapshot->index();
    changed_unix_s = snapshot->changed_unix_s();
    nodes = snapshot->node_count();
    services = snapshot->service_count();
    instances = snapshot->instance_counts();
    checks = snapshot->check_counts();
  }
  families.Gauge("pharos_catalog_index", "Index of the catalog being served.",
                 static_cast<double>(index));
  families.Gauge(
      "pharos_catalog_age_seconds", "Time since the catalog last changed.",
      static_cast<double>(std::max<int64_t>(absl::ToUnixSeconds(now) - changed_unix_s, 0)));
  families.Gauge("pharos_catalog_nodes", "Nodes in the catalog.", static_cast<double>(nodes));
  families.Gauge("pharos_catalog_services", "Distinct service names in the catalog.",
                 static_cast<double>(services));
  for (size_t i = 0; i < instances.size(); ++i) {
    const std::string status(http::HealthName(static_cast<registry::Health>(i)));
    families.Gauge("pharos_catalog_instances", "Service instances in the catalog, by health.",
                   static_cast<double>(instances[i]), {{"status", status}});
    families.Gauge("pharos_catalog_checks", "Health checks in the catalog, by status.",
                   static_cast<double>(checks[i]), {{"status", status}});
  }
  const cluster::ConsensusCounters& counters = catalog.counters();
  families.Counter("pharos_consensus_proposals_total", "Catalog changes proposed by this agent.",
                   counters.proposals);
  families.Counter("pharos_consensus_refused_total",
                   "Proposals refused because too many were pending.", counters.refused);
  families.Counter("pharos_consensus_publications_total", "Catalog versions published to readers.",
                   counters.publications);
  if (catalog.replica_counters() == nullptr) CollectRaft(catalog, families);
  CollectReplication(catalog, families);
  return {.nodes = nodes,
          .services = services,
          .instances = std::accumulate(instances.begin(), instances.end(), uint64_t{0})};
}

void CollectLocal(const LocalAgent& local, MonotonicTime now, Families& families) {
  if (local.access() != nullptr) {
    families.Counter("pharos_acl_unknown_tokens_total", "Times an unknown ACL token was presented.",
                     local.access()->unknown_tokens());
  }
  const RunnerCounts counts = local.check_counts();
  for (const registry::CheckKind& kind : registry::kCheckKinds) {
    const auto type = static_cast<size_t>(kind.type);
    for (size_t status = 0; status < 3; ++status) {
      families.Gauge(
          "pharos_checks", "Health checks on this agent, by type and status.",
          static_cast<double>(counts.checks[type][status]),
          {{"type", std::string(kind.word)},
           {"status", std::string(http::HealthName(static_cast<registry::Health>(status)))}});
    }
  }
  families.Counter("pharos_check_runs_total", "Health check runs started.", counts.runs);
  families.Counter("pharos_check_timeouts_total", "Health check runs that timed out.",
                   counts.timeouts);
  families.Gauge("pharos_check_running", "Health checks in progress.",
                 static_cast<double>(counts.running));
  families.Gauge("pharos_check_waiting", "Health checks that are due and waiting to run.",
                 static_cast<double>(counts.waiting));
  families.Gauge("pharos_check_processes", "Running script check processes.",
                 static_cast<double>(counts.children));
  const LeaseCounts leases = local.leases().counts();
  families.Gauge("pharos_leases", "Leases on this agent, by whether the holder is connected.",
                 static_cast<double>(leases.leases - leases.orphans), {{"holder", "present"}});
  families.Gauge("pharos_leases", "", static_cast<double>(leases.orphans), {{"holder", "away"}});
  families.Gauge("pharos_lease_instances", "Service instances held by leases.",
                 static_cast<double>(leases.instances));
  families.Counter("pharos_leases_expired_total", "Leases that ended without a release.",
                   leases.expired);
  families.Counter("pharos_leases_refused_total",
                   "Requests to create or enlarge a lease that were refused at a limit.",
                   leases.refused);
  families.Gauge("pharos_agent_services", "Services registered with this agent.",
                 static_cast<double>(local.state().services.size()));
  families.Gauge("pharos_agent_sync_age_seconds",
                 "Time since this agent was last in sync with the catalog; -1 if never.",
                 local.last_sync() == MonotonicTime::InfinitePast()
                     ? -1
                     : absl::ToDoubleSeconds(now - local.last_sync()));
  families.Counter("pharos_agent_sync_failures_total",
                   "Local changes that the catalog did not accept immediately.",
                   local.sync_failures());
}

void CollectProcess(absl::Time started, Families& families) {
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  families.Counter("pharos_log_dropped_lines_total",
                   "Log lines dropped because standard output or syslog did not accept them.",
                   static_cast<double>(DroppedLogLines()));
  families.Gauge("process_resident_memory_bytes", "Resident memory in bytes.", ResidentOctets());
  families.Counter("process_cpu_seconds_total", "User and system CPU time.",
                   Seconds(usage.ru_utime) + Seconds(usage.ru_stime));
  families.Gauge("process_open_fds", "Open file descriptors.", OpenFiles());
  families.Gauge("process_start_time_seconds",
                 "Process start time in seconds since the Unix epoch.",
                 absl::ToDoubleSeconds(started - absl::UnixEpoch()));
  families.Gauge("pharos_build_info", "Always 1; the label gives the version.", 1,
                 {{"version", std::string(kVersion)}});
}

}  // namespace pharos::agent
