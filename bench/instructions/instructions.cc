// Answers a fixed set of queries so often that callgrind can count what one costs:
//
//   instructions KIND BATCH ROUNDS [acl]
//
// hands BATCH queries of a KIND at a time to a worker with a catalog of 1,000 services of three
// instances, as a UDP listener does, ROUNDS times. Everything that is to be counted is in Measured.
// With `acl`, access control is on, and the catalog is what the token for questions sees.
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "base/threads/published.h"
#include "dns/forward/cache/answer_cache.h"
#include "dns/worker.h"
#include "registry/catalog.h"

namespace pharos::dns {
namespace {

constexpr int kServices = 1000;
constexpr int kInstances = 3;
// The first hits of a cached answer also count towards its renewal, and are not measured.
constexpr size_t kWarmUpHits = 8;

struct Kind {
  std::string_view name, pattern;
  RrType type;
  bool edns;
};
constexpr Kind kKinds[] = {
    {"a", "svc-%d.service.consul.", RrType::kA, false},
    {"a-edns", "svc-%d.service.consul.", RrType::kA, true},
    {"srv", "svc-%d.service.consul.", RrType::kSrv, true},
    {"nxdomain", "none-%d.service.consul.", RrType::kA, false},
    {"nodata", "svc-%d.service.consul.", RrType::kAaaa, false},
    {"cached", "host-%d.example.com.", RrType::kA, true},
};

std::unique_ptr<registry::Catalog> MakeCatalog() {
  auto catalog = std::make_unique<registry::Catalog>("dc1");
  uint64_t index = 0;
  for (int j = 0; j < kInstances; ++j) {
    catalog::v1::Command command;
    catalog::v1::Register& change = *command.mutable_register_();
    change.mutable_node()->set_name(absl::StrFormat("node-%d", j));
    change.mutable_node()->set_address(absl::StrFormat("10.0.0.%d", j + 1));
    for (int i = 0; i < kServices; ++i) {
      catalog::v1::Service& service = *change.add_services();
      service.set_name(absl::StrFormat("svc-%d", i));
      service.set_port(8080);
    }
    CHECK(catalog->Apply(++index, command).ok());
  }
  // No query asks for these steered names, which must not slow the others.
  for (int i = 0; i < kServices; ++i) {
    catalog::v1::Command command;
    catalog::v1::ServiceResolver& resolver = *command.mutable_set_entry()->mutable_resolver();
    resolver.set_name(absl::StrFormat("alias-%d", i));
    resolver.mutable_redirect()->set_service(absl::StrFormat("svc-%d", i));
    CHECK(catalog->Apply(++index, command).ok());
  }
  return catalog;
}

Name NameOf(const Kind& kind, int i) {
  std::string text(kind.pattern);
  return *Name::FromText(text.replace(text.find("%d"), 2, std::to_string(i)));
}

// Every query must take the fast path.
struct CacheOnly final : Resolver, CacheReader {
  void Resolve(const UpstreamQuestion&, MonotonicTime, Done) override { std::abort(); }
  CacheReader* cache_reader() override { return this; }
  void Close(std::function<void()> closed) override { closed(); }
  const AnswerCache& cache() const override { return answers; }
  MonotonicTime Now() const override { return MonotonicTime::Now(); }
  void WantRenewal(const UpstreamQuestion&) override {}

  AnswerCache answers{size_t{16} << 20};
};

void FillCache(const Kind& kind, AnswerCache& cache) {
  for (int i = 0; i < kServices; ++i) {
    UpstreamAnswer answer;
    answer.rcode = Rcode::kNoError;
    answer.answer = {{.owner = NameOf(kind, i), .ttl_s = 3600, .rdata = {192, 0, 2, 1}}};
    cache.Insert({.qname = NameOf(kind, i)}, answer, MonotonicTime::Now());
  }
}

std::vector<uint8_t> MakeRequest(const Kind& kind, int i) {
  std::vector<uint8_t> request = {0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, kind.edns};
  const Name name = NameOf(kind, i);
  request.insert(request.end(), name.wire().begin(), name.wire().end());
  for (const uint16_t value : {static_cast<uint16_t>(kind.type), uint16_t{1}}) {
    request.push_back(static_cast<uint8_t>(value >> 8));
    request.push_back(static_cast<uint8_t>(value));
  }
  if (kind.edns) request.insert(request.end(), {0, 0, 41, 4, 208, 0, 0, 0, 0, 0, 0});
  return request;
}

__attribute__((always_inline)) inline size_t Handle(QueryHandler& handler,
                                                    std::span<const Octets> requests,
                                                    const ReplyPath& path, MutableOctets reply) {
  size_t octets = 0;
  handler.BeginBatch();
  handler.LookAhead(requests);
  for (size_t i = 0; i < requests.size(); ++i) {
    octets += handler.HandleAhead(i, requests[i], path, reply).value_or(0);
  }
  handler.EndBatch();
  return octets;
}

// Not inlined: callgrind finds it by its name.
__attribute__((noinline)) size_t Measured(QueryHandler& handler, std::span<const Octets> requests,
                                          const ReplyPath& path, MutableOctets reply) {
  return Handle(handler, requests, path, reply);
}

int Run(const Kind& kind, size_t batch, int rounds, bool with_acl) {
  const std::unique_ptr<registry::Catalog> catalog = MakeCatalog();
  const Published<registry::Snapshot> published(catalog->MakeSnapshot());
  auto config = std::make_shared<AnswerConfig>();
  config->zones.push_back(*Zone::Make("consul.", "dc1"));
  config->datacenter = "dc1";
  ManualClock clock;
  config->recursion_available = kind.name == "cached";
  auto resolver = std::make_unique<CacheOnly>();
  FillCache(kind, resolver->answers);
  Worker worker({&published, config}, std::move(resolver), clock, 1);
  acl::AccessOptions options;
  options.enabled = true;
  const acl::AccessControl access(options);
  const std::atomic<bool> has_token = true;
  const registry::SharedFreshness fresh(registry::Freshness::kFresh);
  const QuestionRights rights{access, clock, has_token, published, fresh};
  if (with_acl) worker.Change([&](WorkerSettings& settings) { settings.rights = &rights; });
  ReplyPath path;
  path.client.ip = IpAddress::V4({127, 0, 0, 1});
  std::vector<std::vector<uint8_t>> requests;
  requests.reserve(kServices);
  for (int i = 0; i < kServices; ++i) requests.push_back(MakeRequest(kind, i));
  std::vector<uint8_t> reply(kMessageOctetsMax);
  std::vector<Octets> views(batch);
  size_t next = 0;
  size_t octets = 0;
  for (; kind.name == "cached" && next < kWarmUpHits * requests.size(); ++next) {
    const Octets request = requests[next % requests.size()];
    Handle(worker, std::span(&request, 1), path, reply);
  }
  for (int round = 0; round < rounds; ++round) {
    for (Octets& view : views) view = requests[next++ % requests.size()];
    octets += Measured(worker, views, path, reply);
  }
  CHECK(worker.counters().fast_path.value() == next);
  std::cout << octets << " bytes\n";
  return octets > 0 ? 0 : 1;
}

}  // namespace
}  // namespace pharos::dns

int main(int argc, char** argv) {
  const bool with_acl = argc == 5 && std::string_view(argv[4]) == "acl";
  if (argc == 4 || with_acl) {
    for (const auto& kind : pharos::dns::kKinds) {
      if (kind.name == argv[1]) {
        return pharos::dns::Run(kind, std::stoul(argv[2]), std::stoi(argv[3]), with_acl);
      }
    }
  }
  std::cerr << "usage: instructions KIND BATCH ROUNDS [acl]\n";
  return 2;
}
