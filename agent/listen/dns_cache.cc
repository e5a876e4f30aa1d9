#include "agent/listen/dns_cache.h"

#include <cstdint>
#include <optional>
#include <string>

#include "dns/wire/type_names.h"
#include "dns/worker.h"

namespace pharos::agent {
namespace {

// What the DNS threads found in the cache, together.
struct Uses {
  uint64_t hits = 0, misses = 0, stale = 0;

  void Add(const dns::CacheCounters& counters) {
    hits += counters.hits.value();
    misses += counters.misses.value();
    stale += counters.stale.value();
  }
};

void WriteCache(const Uses& uses, const dns::Forwarder& forwarder, JsonWriter& json) {
  const dns::CacheCounters& counters = forwarder.cache_counters();
  json.UintField("Entries", counters.entries.value());
  json.UintField("Bytes", counters.octets.value());
  json.UintField("BytesMax", forwarder.cache().octets_max());
  json.UintField("Hits", uses.hits);
  json.UintField("Misses", uses.misses);
  json.UintField("Stale", uses.stale + counters.stale.value());
  json.UintField("Failures", forwarder.counters().cached_failures.value());
  json.UintField("Prefetches", forwarder.counters().renewed.value());
  json.UintField("Evictions", counters.evictions.value());
  json.UintField("Flushed", counters.flushed.value());
}

void WriteUpstream(const dns::UpstreamHealth& health, MonotonicTime now, JsonWriter& json) {
  const dns::UpstreamCounters& counters = health.counters();
  json.BeginObject();
  json.Field("Address", health.upstream().ToString());
  const std::optional<dns::Rcode> failure = health.Failure(now);
  json.Field("State", counters.looping.value() != 0 ? "looping"
                      : health.down()               ? "down"
                      : failure                     ? "failing"
                                                    : "up");
  json.Field("Error", failure ? dns::RcodeName(*failure) : "");
  json.BoolField("IsRecursor", health.is_recursor());
  json.Key("RoundTripMs");
  if (health.RoundTrip() == absl::ZeroDuration()) {
    json.Null();
  } else {
    json.Double(absl::ToDoubleMilliseconds(health.RoundTrip()));
  }
  json.UintField("Queries", counters.queries.value());
  json.UintField("Replies", counters.replies.value());
  json.UintField("Failures", counters.failures.value());
  json.StringsField("Lacks", health.Lacks(now));
  json.EndObject();
}

void WriteZone(const dns::ZoneStatus& zone, JsonWriter& json) {
  json.BeginObject();
  json.Field("Domain", zone.domain);
  json.StringsField("Servers", zone.servers);
  json.Field("Problem", zone.problem);
  json.EndObject();
}

}  // namespace

Subscription DnsCache::Serve(dns::Server& dns, dns::SharedResolver& resolver,
                             dns::KernelCache* kernel) {
  const MutexLock lock(mutex_);
  dns_ = &dns;
  resolver_ = &resolver;
  kernel_ = kernel;
  return Subscription([this] {
    const MutexLock ending(mutex_);
    dns_ = nullptr;
    resolver_ = nullptr;
    kernel_ = nullptr;
  });
}

std::string DnsCache::Stats(JsonWriter json) {
  json.BeginObject();
  const MutexLock lock(mutex_);
  if (dns_ != nullptr) {
    if (kernel_ != nullptr) kernel_->UpdateWorkerCounters();
    Uses uses;
    dns_->ForEachThread([&uses](dns::ThreadHandler& handler, int) {
      auto& worker = static_cast<dns::Worker&>(handler);
      uses.Add(static_cast<dns::ResolverClient&>(worker.resolver()).cache_counters());
      uses.hits += worker.counters().fast_cache_hits.value();
    });
    resolver_->forwarder().Use([&](dns::Forwarder& forwarder) {
      WriteCache(uses, forwarder, json);
      json.BeginArray("Upstreams");
      for (const dns::UpstreamHandle& upstream : forwarder.upstreams()) {
        WriteUpstream(*upstream, MonotonicTime::Now(), json);
      }
      json.EndArray();
      json.BeginArray("ForwardZones");
      for (const dns::ZoneStatus& zone : forwarder.ListZones(MonotonicTime::Now()))
        WriteZone(zone, json);
      json.EndArray();
    });
  } else {
    json.BeginArray("Upstreams");
    json.EndArray();
  }
  json.EndObject();
  return json.Take();
}

size_t DnsCache::Flush(const std::optional<dns::Name>& domain) {
  size_t flushed = 0;
  const MutexLock lock(mutex_);
  if (dns_ == nullptr) return 0;
  resolver_->forwarder().Use([&](dns::Forwarder& forwarder) {
    forwarder.ForgetFailures();
    flushed = domain ? forwarder.cache().Flush(*domain) : forwarder.cache().Flush();
  });
  return flushed;
}

std::optional<dns::KernelCacheStatus> DnsCache::KernelStatus() {
  const MutexLock lock(mutex_);
  return kernel_ == nullptr ? std::nullopt : std::optional(kernel_->Status());
}

std::string DnsCache::ExplainKernel(Octets query) {
  const MutexLock lock(mutex_);
  return kernel_ == nullptr ? "" : kernel_->Explain(query);
}

}  // namespace pharos::agent
