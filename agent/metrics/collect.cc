#include "agent/metrics/collect.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <fstream>
#include <numeric>
#include <string>

#include "agent/local/leases/leases.h"
#include "base/log/log.h"
#include "base/memory/memory_budget.h"
#include "base/storage/blob.h"
#include "base/storage/disk_writer.h"
#include "base/version.h"
#include "http/api/api.h"
#include "http/server/server_thread.h"
#include "registry/records/check_definition.h"

namespace pharos::agent {
namespace {

constexpr std::array<const char*, 6> kStatusClasses = {"other", "1xx", "2xx", "3xx", "4xx", "5xx"};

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

void CollectDisk(Families& families) {
  const DiskWriter::Figures disk = DiskWriter::Shared().figures();
  families.Gauge("pharos_disk_slow", "1 while the disk is slow or not responding.",
                 disk.is_slow ? 1 : 0);
  families.Gauge("pharos_disk_oldest_operation_seconds",
                 "How long the oldest unfinished disk operation has run.",
                 absl::ToDoubleSeconds(disk.oldest));
  families.Counter("pharos_disk_operations_total", "Finished disk operations.", disk.operations);
  families.Counter("pharos_disk_operation_seconds_total", "Time spent in finished disk operations.",
                   absl::ToDoubleSeconds(disk.busy));
  families.Gauge("pharos_disk_queued_writes", "Writes that wait for the disk or for a retry.",
                 disk.queued);
  families.Gauge("pharos_disk_queued_bytes", "Size of the waiting writes, up to 256 MiB.",
                 disk.queued_bytes);
  families.Gauge("pharos_disk_failing_writes", "Writes that have failed and are being retried.",
                 disk.failing);
  families.Counter("pharos_disk_write_failures_total", "Failed attempts to write a file.",
                   disk.failures);
  families.Counter("pharos_disk_dropped_writes_total", "Writes dropped because the queue was full.",
                   disk.dropped);
}

void CollectMemoryBudget(Families& families) {
  constexpr std::array<const char*, kMemoryParts> kParts = {"reserve", "large", "caches"};
  const MemoryBudget::Figures budget = MemoryBudget::Shared().Read();
  for (size_t part = 0; part < kMemoryParts; ++part) {
    families.Gauge("pharos_memory_budget_bytes", "Memory that work in flight holds.",
                   budget.used_bytes[part], {{"part", kParts[part]}});
    families.Gauge("pharos_memory_budget_max_bytes", "Memory that work in flight may hold.",
                   budget.max_bytes[part], {{"part", kParts[part]}});
  }
  families.Gauge("pharos_memory_budget_waiting", "Requests that wait for memory.", budget.waiting);
  families.Counter("pharos_memory_budget_refused_total", "Requests refused for lack of memory.",
                   budget.refused);
}

void CollectRaft(const cluster::CatalogAccess& catalog, Families& families) {
  const cluster::ConsensusCounters& counters = catalog.counters();
  families.Gauge("pharos_raft_leader", "1 if this server is the leader.",
                 catalog.is_leader() ? 1 : 0);
  families.Gauge("pharos_raft_has_leader", "1 if this server knows of a leader.",
                 catalog.has_leader() ? 1 : 0);
  families.Gauge("pharos_raft_last_contact_seconds",
                 "Time since the last contact with the leader; 0 on the leader.",
                 absl::ToDoubleSeconds(catalog.last_contact()));
  families.Gauge("pharos_raft_term", "Current Raft term.", counters.term);
  families.Gauge("pharos_raft_commit_index", "Index of the last committed log entry.",
                 counters.commit_index);
  families.Gauge("pharos_raft_applied_index", "Index of the last applied log entry.",
                 counters.applied_index);
  families.Gauge("pharos_raft_last_index", "Index of the last log entry.", counters.last_index);
  families.Gauge("pharos_raft_snapshot_index",
                 "Index of the last log entry in the latest snapshot.", counters.snapshot_index);
  families.Gauge("pharos_raft_log_bytes", "Size of the entries in the Raft log in bytes.",
                 counters.log_bytes);
  families.Gauge("pharos_state_bytes",
                 "Estimated memory of the catalog, ACLs, keys and sessions in bytes.",
                 counters.state_bytes);
  families.Gauge("pharos_state_max_bytes",
                 "Limit of the state in bytes: the lowest of all servers.",
                 counters.state_bytes_max);
  families.Counter("pharos_state_refused_writes_total",
                   "Writes that this server refused as the leader because the state was full.",
                   counters.state_refused);
  families.Gauge("pharos_raft_proposal_bytes", "Size of pending proposals in bytes.",
                 counters.proposal_bytes);
  families.Gauge("pharos_raft_verified_index",
                 "Last index at which this server's data matched those of a majority.",
                 counters.verified_index);
  families.Counter(
      "pharos_raft_messages_invalid_total",
      "Incoming Raft messages dropped because they were malformed or contradicted the log.",
      counters.messages_invalid);
  families.Gauge("pharos_raft_voters", "Voting servers.", counters.voters);
  families.Counter("pharos_raft_leader_changes_total", "Leader changes seen by this server.",
                   counters.leader_changes);
  families.Counter("pharos_raft_forwarded_total", "Writes forwarded to the leader.",
                   counters.forwarded);
  families.Counter("pharos_raft_unknown_outcomes_total", "Writes whose outcome is unknown.",
                   counters.unknown_outcomes);
  families.Counter("pharos_raft_confirm_rounds_total",
                   "Rounds in which this server verified its leadership.", counters.confirm_rounds);
  families.Counter("pharos_raft_snapshots_taken_total", "Snapshots written.",
                   counters.snapshots_taken);
  families.Counter("pharos_raft_snapshots_installed_total", "Snapshots installed from a leader.",
                   counters.snapshots_installed);
  families.Counter("pharos_raft_snapshots_sent_total", "Snapshots sent to other servers.",
                   counters.snapshots_sent);
  families.Counter("pharos_raft_snapshots_failed_total", "Snapshots that could not be written.",
                   counters.snapshots_failed);
  families.Counter(
      "pharos_raft_messages_dropped_total",
      "Outgoing Raft messages dropped because the queue was full or the peer was unreachable.",
      counters.messages_dropped);
  families.Counter("pharos_raft_inbox_dropped_total",
                   "Incoming Raft messages dropped because the queue was full.",
                   counters.inbox_dropped);
  families.Gauge("pharos_raft_storing", "1 while this server can store its log.",
                 counters.is_storing ? 1 : 0);
  families.Counter("pharos_raft_disk_full_total", "Times the disk holding the Raft log was full.",
                   counters.disk_full);
}

}  // namespace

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
  families.Gauge("pharos_http_connections", "Open HTTP connections.", counters.open);
  families.Gauge("pharos_spool_bytes", "Size of the temporary files of snapshots in transit.",
                 Blob::spooled_bytes());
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
  families.Gauge("pharos_http_pool_queue_bytes",
                 "Size of the queues of responses to encode or compress, and of TLS handshakes.",
                 http::PoolTasks::QueuedBytes());
  http.ForEachThread([&families](http::ThreadHandler& handler, int) {
    const http::WatcherCounters watchers = static_cast<http::Api&>(handler).watchers().counters();
    families.Gauge("pharos_http_blocking_queries", "Blocking queries in progress.",
                   watchers.waiting);
    const std::string ended = "pharos_http_blocking_queries_ended_total";
    families.Counter(ended, "Completed blocking queries, by cause.", watchers.woken,
                     {{"by", "change"}});
    families.Counter(ended, "", watchers.timed_out, {{"by", "timeout"}});
    families.Counter("pharos_http_encoded_total", "Catalog responses encoded as JSON.",
                     watchers.encoded);
    families.Gauge("pharos_http_response_cache_bytes",
                   "Size of cached catalog responses in bytes, up to 16 MiB per HTTP thread.",
                   watchers.cached_bytes);
  });
}

void CollectGrpc(const rpc::Server& server, Families& families) {
  const net::GrpcPorts::Counts connections = server.connections();
  if (connections.open) {
    families.Gauge("pharos_grpc_connections", "Open gRPC connections.", *connections.open);
  }
  families.Counter("pharos_grpc_accepted_total", "gRPC connections accepted.",
                   connections.accepted);
  families.Counter("pharos_grpc_connections_refused_total",
                   "gRPC connections refused at the connection limit.", connections.refused);
  const rpc::RpcCounters& counters = server.counters();
  const std::string streams = "pharos_grpc_streams";
  families.Gauge(streams, "Open gRPC streams, by kind.", counters.hold_streams, {{"kind", "hold"}});
  families.Gauge(streams, "", counters.watch_streams, {{"kind", "watch"}});
  families.Gauge(streams, "", counters.health_streams, {{"kind", "health"}});
  families.Gauge(streams, "", counters.xds_streams, {{"kind", "xds"}});
  families.Counter("pharos_grpc_calls_total", "Unary gRPC calls received.", counters.calls);
  families.Counter("pharos_grpc_invalid_total", "gRPC requests rejected as invalid.",
                   counters.invalid);
  families.Counter("pharos_grpc_streams_refused_total", "gRPC streams refused for lack of memory.",
                   counters.refused_streams);
  families.Counter("pharos_grpc_streams_stalled_total",
                   "gRPC streams closed because the client stopped reading.", counters.stalled);
  families.Counter("pharos_grpc_holds_lost_total", "Hold streams that ended without a release.",
                   counters.lost_streams);
  families.Gauge("pharos_grpc_views", "Distinct result sets maintained for gRPC watchers.",
                 counters.views);
  families.Counter("pharos_grpc_encoded_total", "Messages encoded for gRPC watchers.",
                   counters.encoded);
  families.Counter("pharos_grpc_sent_total", "Messages sent to gRPC watchers.", counters.sent);
  families.Counter("pharos_grpc_caught_up_total",
                   "gRPC watchers that fell behind and were sent the full set.",
                   counters.caught_up);
  families.Counter("pharos_grpc_xds_nacks_total", "xDS resources rejected by a client.",
                   counters.xds_nacks);
  families.Gauge("pharos_grpc_token_lookups",
                 "gRPC calls waiting for an unknown token to be verified.", counters.token_lookups);
  families.Histogram("pharos_grpc_hold_change_seconds",
                     "Time to answer a request on a Hold stream.", counters.hold_changes);
}

void CollectParts(const cluster::PartCacheCounters& counters, Families& families) {
  families.Gauge("pharos_parts", "Cached catalog entries.", counters.parts);
  families.Gauge("pharos_parts_bytes", "Size of cached catalog entries in bytes.",
                 counters.part_octets);
  families.Counter("pharos_parts_wanted_total", "Requests for a catalog entry that was not cached.",
                   counters.wanted);
  families.Counter("pharos_parts_refused_total",
                   "Catalog entries refused because the cache was full.", counters.refused);
  families.Counter("pharos_parts_failed_total", "Subscriptions to a catalog entry that failed.",
                   counters.failed);
  families.Counter("pharos_parts_idle_total", "Cached catalog entries evicted as idle.",
                   counters.idle);
  families.Counter("pharos_parts_evicted_total", "Cached catalog entries evicted to free space.",
                   counters.evicted);
  families.Counter("pharos_parts_messages_total", "Updates received for cached catalog entries.",
                   counters.messages);
  families.Counter("pharos_parts_octets_total",
                   "Bytes of updates received for cached catalog entries.", counters.octets);
  families.Counter("pharos_parts_kept_total",
                   "Times a client agent saved its cached catalog entries to disk.", counters.kept);
  families.Counter("pharos_parts_keep_failures_total",
                   "Failures to save cached catalog entries to disk.", counters.keep_failures);
  families.Counter("pharos_forwarded_http_total", "HTTP requests forwarded to another agent.",
                   counters.http);
  families.Gauge("pharos_forwarded_http_bytes",
                 "Size of the bodies of forwarded HTTP requests in flight, in bytes.",
                 counters.http_bytes);
}

namespace {

// Of a client agent, how it follows the servers; of a server, how it is followed.
void CollectReplication(const cluster::CatalogAccess& catalog, Families& families) {
  if (const cluster::ReplicaCounters* const replica = catalog.replica_counters()) {
    families.Gauge("pharos_replica_connected",
                   "1 if this client agent is following a server's catalog.", replica->connected);
    families.Gauge("pharos_replica_index", "Index of the last log entry in the catalog replica.",
                   replica->index);
    families.Gauge("pharos_replica_last_contact_seconds",
                   "Time since the last contact with the leader, through a server.",
                   static_cast<uint64_t>(absl::ToInt64Seconds(catalog.last_contact())));
    families.Counter("pharos_replica_moves_total", "Times this agent started following a server.",
                     replica->moves);
    families.Counter("pharos_replica_failures_total", "Failures of the server being followed.",
                     replica->failures);
    families.Counter("pharos_replica_images_total", "Catalog snapshots received from servers.",
                     replica->images);
    families.Counter("pharos_replica_changes_total", "Catalog changes received from servers.",
                     replica->changes);
    families.Counter("pharos_replica_octets_total",
                     "Bytes of catalog snapshots and changes received.", replica->octets);
    families.Counter("pharos_replica_forwarded_total", "Writes forwarded to a server.",
                     replica->forwarded);
    families.Counter("pharos_replica_reads_asked_total", "Read index requests sent to a server.",
                     replica->reads_asked);
    families.Counter("pharos_replica_local_changes_total",
                     "Changes to this node applied locally while no server was reachable.",
                     replica->local_changes);
    families.Counter("pharos_replica_kept_total", "Times the replica was saved to disk.",
                     replica->kept);
    families.Counter("pharos_replica_keep_failures_total", "Failures to save the replica to disk.",
                     replica->keep_failures);
    families.Gauge("pharos_replica_kept_bytes", "Size of the replica on disk in bytes.",
                   replica->kept_octets);
  }
  if (const cluster::CatalogStreamCounters* const stream = catalog.stream_counters()) {
    families.Gauge("pharos_stream_followers", "Agents following this server's catalog.",
                   stream->followers);
    families.Gauge("pharos_rpc_connections_waiting",
                   "Connections to the server port that wait for their handshake.",
                   stream->connections_waiting);
    families.Gauge("pharos_stream_ring_changes", "Catalog changes buffered for followers.",
                   stream->ring_changes);
    families.Gauge("pharos_stream_ring_bytes",
                   "Size of the changes buffered for followers in bytes.", stream->ring_octets);
    families.Counter("pharos_stream_refused_total",
                     "Agents refused at the follower limit or for being in another datacenter.",
                     stream->refused);
    families.Counter("pharos_stream_resumed_total", "Followers that resumed from their last index.",
                     stream->resumed);
    families.Counter("pharos_stream_images_made_total",
                     "Catalog snapshots serialized for followers.", stream->images_made);
    families.Counter("pharos_stream_images_sent_total", "Catalog snapshot transfers started.",
                     stream->images_sent);
    families.Counter("pharos_stream_left_behind_total",
                     "Followers that fell behind and were sent a snapshot.", stream->left_behind);
    families.Counter("pharos_stream_messages_total", "Messages sent to followers.",
                     stream->messages);
    families.Counter("pharos_stream_octets_total", "Bytes sent to followers.", stream->octets);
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
  families.Gauge("pharos_catalog_index", "Index of the catalog being served.", index);
  families.Gauge("pharos_catalog_age_seconds", "Time since the catalog last changed.",
                 std::max<int64_t>(absl::ToUnixSeconds(now) - changed_unix_s, 0));
  families.Gauge("pharos_catalog_nodes", "Nodes in the catalog.", nodes);
  families.Gauge("pharos_catalog_services", "Distinct service names in the catalog.", services);
  for (size_t i = 0; i < instances.size(); ++i) {
    const std::string status(HealthName(static_cast<registry::Health>(i)));
    families.Gauge("pharos_catalog_instances", "Service instances in the catalog, by health.",
                   instances[i], {{"status", status}});
    families.Gauge("pharos_catalog_checks", "Health checks in the catalog, by status.", checks[i],
                   {{"status", status}});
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
      families.Gauge("pharos_checks", "Health checks on this agent, by type and status.",
                     counts.checks[type][status],
                     {{"type", std::string(kind.word)},
                      {"status", std::string(HealthName(static_cast<registry::Health>(status)))}});
    }
  }
  families.Counter("pharos_check_runs_total", "Health check runs started.", counts.runs);
  families.Counter("pharos_check_timeouts_total", "Health check runs that timed out.",
                   counts.timeouts);
  families.Gauge("pharos_check_running", "Health checks in progress.", counts.running);
  families.Gauge("pharos_check_waiting", "Health checks that are due and waiting to run.",
                 counts.waiting);
  families.Gauge("pharos_check_processes", "Running script check processes.", counts.children);
  const LeaseCounts leases = local.leases().counts();
  families.Gauge("pharos_leases", "Leases on this agent, by whether the holder is connected.",
                 leases.leases - leases.orphans, {{"holder", "present"}});
  families.Gauge("pharos_leases", "", leases.orphans, {{"holder", "away"}});
  families.Gauge("pharos_lease_instances", "Service instances held by leases.", leases.instances);
  families.Counter("pharos_leases_expired_total", "Leases that ended without a release.",
                   leases.expired);
  families.Counter("pharos_leases_refused_total",
                   "Requests to create or enlarge a lease that were refused at a limit.",
                   leases.refused);
  families.Gauge("pharos_agent_services", "Services registered with this agent.",
                 local.state().services.size());
  families.Gauge("pharos_agent_sync_age_seconds",
                 "Time since this agent was last in sync with the catalog; -1 if never.",
                 local.last_sync() == MonotonicTime::InfinitePast()
                     ? -1
                     : absl::ToDoubleSeconds(now - local.last_sync()));
  families.Gauge("pharos_agent_sync_denied",
                 "1 if ACLs keep a service or check of this agent out of the catalog.",
                 local.tokens().DescribeRefusals().empty() ? 0 : 1);
  families.Counter("pharos_agent_sync_failures_total",
                   "Local changes that the catalog did not accept immediately.",
                   local.sync_failures());
}

void CollectProcess(absl::Time started, Families& families) {
  CollectMemoryBudget(families);
  rusage usage{};
  getrusage(RUSAGE_SELF, &usage);
  families.Counter(
      "pharos_log_dropped_lines_total",
      "Log lines dropped because standard output, log_file or syslog did not accept them.",
      DroppedLogLines());
  CollectDisk(families);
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
