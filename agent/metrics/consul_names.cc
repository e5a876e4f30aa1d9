#include "agent/metrics/consul_names.h"

#include <algorithm>
#include <filesystem>
#include <iterator>
#include <system_error>

#include "base/memory/usable_memory.h"
#include "cluster/catalog/key_access.h"
#include "dns/worker.h"
#include "http/api/api.h"

namespace pharos::agent {
namespace {

using prometheus::MetricType;

// Adds metrics by the names that Consul writes with dots: `raft.commitTime` is
// `consul_raft_commitTime` for Prometheus and `consul.raft.commitTime` in JSON.
class Adder {
 public:
  Adder(const TelemetryOptions& options, Families& families)
      : options_(options), families_(families) {}

  void Counter(const std::string& name, const std::string& help, double value,
               const Labels& labels = {}) {
    families_.Counter(Declare(name, help, MetricType::Counter), help, value, labels);
  }
  // The family alone, as it may have no values yet.
  void CounterFamily(const std::string& name, const std::string& help) {
    Declare(name, help, MetricType::Counter);
  }
  void Gauge(const std::string& name, const std::string& help, double value,
             const Labels& labels = {}) {
    families_.Gauge(Declare(name, help, MetricType::Gauge), help, value, labels);
  }
  void Summary(const std::string& name, const std::string& help, const Durations& durations,
               double events, const Labels& labels = {}) {
    families_.Summary(Declare(name, help, MetricType::Summary), help, durations, events, labels);
  }
  void Summary(const std::string& name, const std::string& help,
               const DurationHistogram& histogram) {
    Durations durations;
    durations.Add(histogram);
    Summary(name, help, durations, static_cast<double>(durations.count()));
  }

 private:
  std::string Declare(const std::string& name, const std::string& help, MetricType type) {
    const std::string without_host = options_.prefix + "." + name;
    const bool has_host = type == MetricType::Gauge && !options_.host_name.empty();
    const std::string dotted =
        has_host ? options_.prefix + "." + options_.host_name + "." + name : without_host;
    std::string full = PrometheusName(dotted);
    families_.Declare(full, dotted, help, type, without_host);
    return full;
  }

  const TelemetryOptions& options_;
  Families& families_;
};

struct DnsCounts {
  uint64_t questions = 0, reverse = 0, forwarded = 0, reverse_forwarded = 0, stale = 0;
  Durations durations;
};

DnsCounts CountDns(dns::Server* dns) {
  DnsCounts counts;
  if (dns == nullptr) return counts;
  const auto* const ptr =
      std::find(dns::kCountedTypes.begin(), dns::kCountedTypes.end(), dns::RrType::kPtr);
  const auto reverse = static_cast<size_t>(ptr - dns::kCountedTypes.begin());
  dns->ForEachThread([&](dns::ThreadHandler& handler, int) {
    const dns::WorkerCounters& worker = static_cast<dns::Worker&>(handler).counters();
    for (const pharos::Counter& type : worker.queries_by_type) counts.questions += type.value();
    counts.reverse += worker.queries_by_type[reverse].value();
    counts.forwarded += worker.forwarded.value();
    counts.reverse_forwarded += worker.reverse_forwarded.value();
    counts.stale += worker.stale.value();
    counts.durations.Add(worker.latency);
  });
  return counts;
}

// Returns how many questions our zones were asked.
uint64_t AddDns(dns::Server* dns, const std::string& node_name, Adder& adder) {
  const DnsCounts counts = CountDns(dns);
  // A question is counted before what becomes of it, and this reads without a lock.
  const uint64_t elsewhere = counts.reverse + counts.forwarded - counts.reverse_forwarded;
  const uint64_t ours = counts.questions - std::min(elsewhere, counts.questions);
  const Labels labels = {{"node", node_name}};
  adder.Summary("dns.domain_query",
                "Duration of DNS queries for the agent's own zones, in milliseconds.",
                counts.durations, static_cast<double>(ours), labels);
  adder.Summary("dns.ptr_query", "Duration of reverse DNS queries, in milliseconds.",
                counts.durations, static_cast<double>(counts.reverse), labels);
  adder.Counter("dns.stale_queries", "DNS queries received while the catalog was stale.",
                counts.stale);
  return ours;
}

// Of all HTTP threads.
struct HttpCounts {
  uint64_t reads = 0, waiting = 0;
  std::map<http::ServiceQueryCounts::Key, http::ServiceQueryCounts::Counts> services;
};

HttpCounts CountHttp(http::Server* http) {
  HttpCounts counts;
  if (http == nullptr) return counts;
  http->ForEachThread([&counts](http::ThreadHandler& handler, int) {
    auto& api = static_cast<http::Api&>(handler);
    const http::WatcherCounters watchers = api.watchers().counters();
    counts.reads += watchers.asked;
    counts.waiting += watchers.waiting;
    for (const auto& [key, of_thread] : api.service_queries().counts()) {
      counts.services[key].asked += of_thread.asked;
      counts.services[key].not_found += of_thread.not_found;
    }
  });
  return counts;
}

void AddServiceQueries(const HttpCounts& http, Adder& adder) {
  for (const http::AskedIn asked_in : {http::AskedIn::kHealth, http::AskedIn::kCatalog}) {
    const bool health = asked_in == http::AskedIn::kHealth;
    const std::string group = health ? "health.service." : "catalog.service.";
    const std::string path = health ? "/v1/health/service" : "/v1/catalog/service";
    const std::string query = group + "query", query_help = "Reads of " + path + ", by service.";
    const std::string tag = group + "query-tag",
                      tag_help = "Reads of " + path + " with tags, by service and tags.";
    const std::string not_found = group + "not-found",
                      not_found_help = "Reads of " + path + " that found no instance, by service.";
    adder.CounterFamily(query, query_help);
    adder.CounterFamily(tag, tag_help);
    adder.CounterFamily(not_found, not_found_help);
    for (const auto& [key, counts] : http.services) {
      if (key.asked_in != asked_in) continue;
      const Labels service = {{"service", key.service}};
      adder.Counter(query, query_help, static_cast<double>(counts.asked), service);
      if (!key.tags.empty()) {
        adder.Counter(tag, tag_help, static_cast<double>(counts.asked),
                      {{"service", key.service}, {"tag", key.tags}});
      }
      if (counts.not_found > 0) {
        adder.Counter(not_found, not_found_help, static_cast<double>(counts.not_found), service);
      }
    }
  }
}

// Of both pools together, as Serf counts for the process.
void AddGossip(const std::vector<PoolFigures>& pools, Adder& adder) {
  if (pools.empty()) return;
  uint64_t joins = 0, failures = 0, leaves = 0, flaps = 0, events = 0, queries = 0;
  uint64_t udp_in = 0, udp_out = 0, tcp_in = 0, tcp_out = 0, suspected = 0, degraded = 0;
  for (const PoolFigures& pool : pools) {
    joins += pool.serf.joins;
    failures += pool.serf.failures;
    leaves += pool.serf.leaves;
    flaps += pool.serf.flaps;
    events += pool.serf.events_received;
    queries += pool.serf.queries_received;
    udp_in += pool.network.octets_in;
    udp_out += pool.network.octets_out;
    tcp_in += pool.network.stream_octets_in;
    tcp_out += pool.network.stream_octets_out;
    suspected += pool.swim.suspected_by_others;
    degraded += pool.swim.tcp_only;
    const Labels network = {{"network", pool.pool}};
    adder.Gauge("memberlist.health.score", "Local health score; 0 is healthy.", pool.health_score,
                network);
    adder.Gauge("serf.queue.Intent", "Intents queued for gossip.",
                static_cast<double>(pool.intents_queued), network);
    adder.Gauge("serf.queue.Event", "User events queued for gossip.",
                static_cast<double>(pool.events_queued), network);
    adder.Gauge("serf.queue.Query", "Queries queued for gossip.",
                static_cast<double>(pool.queries_queued), network);
  }
  const struct {
    const char *name, *help;
    uint64_t value;
  } kCounters[] = {{"serf.member.join", "Members that joined.", joins},
                   {"serf.member.failed", "Members that failed.", failures},
                   {"serf.member.left", "Members that left.", leaves},
                   {"serf.member.flap", "Members that recovered soon after failing.", flaps},
                   {"serf.events", "User events received.", events},
                   {"serf.queries", "Queries received.", queries},
                   {"memberlist.udp.received", "Bytes received over UDP.", udp_in},
                   {"memberlist.udp.sent", "Bytes sent over UDP.", udp_out},
                   {"memberlist.tcp.received", "Bytes received over TCP.", tcp_in},
                   {"memberlist.tcp.sent", "Bytes sent over TCP.", tcp_out},
                   {"memberlist.msg.suspect", "Suspect messages received.", suspected},
                   {"memberlist.degraded.probe", "Probes answered only over TCP.", degraded}};
  for (const auto& counter : kCounters) {
    adder.Counter(counter.name, counter.help, static_cast<double>(counter.value));
  }
}

// What Consul tells of Go's runtime, as far as there is the like of it here.
void AddRuntime(Adder& adder) {
  // mallinfo2 would walk every free block, with the heap locked: 80 ms in a large server.
  const auto bytes = static_cast<double>(UsedMemoryBytes());
  adder.Gauge("runtime.alloc_bytes", "Bytes of memory in use.", bytes);
  adder.Gauge("runtime.sys_bytes", "Bytes of memory obtained from the system.", bytes);
  std::error_code error;
  const std::filesystem::directory_iterator threads("/proc/self/task", error);
  adder.Gauge("runtime.num_goroutines", "Number of threads.",
              static_cast<double>(std::distance(begin(threads), end(threads))));
}

void AddServer(const TelemetryOptions& options, const cluster::ConsensusCounters& consensus,
               const CatalogCounts& catalog, Adder& adder) {
  adder.Summary("catalog.register", "Time until a registration is visible, in milliseconds.",
                consensus.registration);
  adder.Summary("catalog.deregister", "Time until a deregistration is visible, in milliseconds.",
                consensus.deregistration);
  adder.Summary("raft.commitTime", "Time until a catalog change is visible, in milliseconds.",
                consensus.commit);
  adder.Counter("raft.apply", "Catalog changes proposed by this server.",
                static_cast<double>(consensus.proposals));
  adder.Counter("raft.state.leader", "Times that this server became the leader.",
                static_cast<double>(consensus.became_leader));
  adder.Counter("raft.state.candidate", "Times that this server became a candidate for leader.",
                static_cast<double>(consensus.became_candidate));
  adder.Gauge("autopilot.healthy",
              "1 if the leader reports all servers healthy; 0 otherwise, or without a leader.",
              consensus.healthy ? 1 : 0);
  adder.Gauge("autopilot.failure_tolerance", "Server failures that the cluster can tolerate.",
              static_cast<double>(consensus.failure_tolerance));
  const Labels datacenter = {{"datacenter", options.datacenter}};
  adder.Gauge("state.nodes", "Nodes in the catalog.", static_cast<double>(catalog.nodes),
              datacenter);
  adder.Gauge("state.services", "Distinct service names in the catalog.",
              static_cast<double>(catalog.services), datacenter);
  adder.Gauge("state.service_instances", "Service instances in the catalog.",
              static_cast<double>(catalog.instances), datacenter);
}

void AddKeys(const TelemetryOptions& options, const cluster::KeyAccess& keys, Adder& adder) {
  const cluster::KeyCounters& counters = keys.counters();
  adder.Summary("kvs.apply", "Duration of key writes, in milliseconds.", counters.writes);
  adder.Summary("txn.apply", "Duration of transactions with several operations, in milliseconds.",
                counters.transactions);
  adder.Summary("session.apply", "Time to create or destroy a session, in milliseconds.",
                counters.session_changes);
  adder.Summary("session.renew", "Time to renew a session, in milliseconds.", counters.renewals);
  const Published<kv::Store>::ReadGuard store(keys.published());
  if (store->is_loading) return;
  adder.Gauge("state.kv_entries", "Keys in the store.", static_cast<double>(store->keys.size()),
              {{"datacenter", options.datacenter}});
  adder.Gauge("session_ttl.active", "Sessions, with or without a TTL.",
              static_cast<double>(store->sessions.size()));
}

}  // namespace

bool IsShown(const TelemetryOptions& options, std::string_view dotted_name) {
  size_t longest = 0;
  bool shown = options.filter_default;
  for (const std::string_view rule : options.prefix_filter) {
    if (rule.size() <= longest || !dotted_name.starts_with(rule.substr(1))) continue;
    longest = rule.size();
    shown = rule.front() == '+';
  }
  return shown;
}

void CollectConsulExpiry(const TelemetryOptions& options,
                         const std::vector<Credential>& credentials, absl::Time now,
                         Families& families) {
  absl::Time end = absl::InfiniteFuture();
  for (const Credential& each : credentials) {
    if (each.kind == Credential::Kind::kCertificate) end = std::min(end, each.validity.end);
  }
  if (end == absl::InfiniteFuture()) return;
  Adder(options, families)
      .Gauge("agent.tls.cert.expiry", "Seconds until the agent's certificate expires.",
             static_cast<double>(absl::ToInt64Seconds(end - now)));
}

void CollectConsulNames(const TelemetryOptions& options, dns::Server* dns, http::Server* http,
                        const cluster::CatalogAccess& access, const CatalogCounts& catalog,
                        const std::vector<PoolFigures>& pools, Families& families) {
  Adder adder(options, families);
  const uint64_t questions = AddDns(dns, options.node_name, adder);
  const HttpCounts counts = CountHttp(http);
  AddServiceQueries(counts, adder);
  adder.Counter("rpc.query", "Catalog reads over HTTP and DNS.",
                static_cast<double>(counts.reads + questions));
  adder.Gauge("rpc.queries_blocking", "Blocking queries in progress.",
              static_cast<double>(counts.waiting));
  AddGossip(pools, adder);
  AddRuntime(adder);
  if (options.server) AddServer(options, access.counters(), catalog, adder);
  if (access.keys() != nullptr) AddKeys(options, *access.keys(), adder);
}

}  // namespace pharos::agent
