// The fast path for cached external names against the general path: two workers share a cache, and
// only one may read it directly.
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/answer/handler.h"
#include "dns/answer/names/own_records.h"
#include "dns/testing/judge.h"
#include "dns/testing/query_shapes.h"
#include "dns/testing/upstream_test_message.h"
#include "dns/worker.h"
#include "registry/catalog.h"

namespace pharos::dns {
namespace {

using Message = std::vector<uint8_t>;
using Lines = std::vector<std::string>;

// Answers from a cache, and SERVFAIL where that has nothing.
class CacheOnly final : public Resolver, private CacheReader {
 public:
  CacheOnly(AnswerCache& cache, const Clock& clock, bool direct)
      : cache_(cache), clock_(clock), direct_(direct) {}
  void Resolve(const UpstreamQuestion& question, MonotonicTime now, Done done) override {
    UpstreamAnswer answer;
    cache_.Find(question, now, answer);
    done(answer);
  }
  CacheReader* cache_reader() override { return direct_ ? this : nullptr; }
  void Close(std::function<void()> closed) override { closed(); }

  int renewals = 0;

 private:
  const AnswerCache& cache() const override { return cache_; }
  MonotonicTime Now() const override { return clock_.Monotonic(); }
  void WantRenewal(const UpstreamQuestion& /*question*/) override { ++renewals; }

  AnswerCache& cache_;
  const Clock& clock_;
  const bool direct_;
};

std::unique_ptr<const registry::Snapshot> OneNode() {
  registry::Catalog catalog("dc1");
  catalog::v1::Command command;
  command.mutable_register_()->mutable_node()->set_name("alpha");
  command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
  const auto add = [&command](const std::string& name, const std::string& address) {
    auto& service = *command.mutable_register_()->add_services();
    service.set_id(name + address);
    service.set_name(name);
    service.set_address(address);
  };
  add("hosted", "Www.example");
  add("two", "www.example");
  add("two", "other.example");
  add("inside", "alpha.node.consul");
  CHECK(catalog.Apply(1, command).ok());
  return catalog.MakeSnapshot();
}

UpstreamAnswer Reply(Rcode rcode, const Lines& answer, const Lines& authority = {},
                     const Lines& additional = {}) {
  UpstreamAnswer made;
  made.rcode = rcode;
  for (const std::string& text : answer) made.answer.push_back(MakeRecord(text));
  for (const std::string& text : authority) made.authority.push_back(MakeRecord(text));
  for (const std::string& text : additional) made.additional.push_back(MakeRecord(text));
  return made;
}

const Lines kSoaLines = {"example. 600 IN SOA ns.example. root.example. 1 2 3 4 60"};

class FastCacheTest : public testing::Test {
 protected:
  FastCacheTest() {
    config_.zones.push_back(*Zone::Make("consul.", "dc1"));
    config_.datacenter = "dc1";
    config_.recursion_available = true;
    path_.client.ip = *IpAddress::Parse("192.0.2.1");
  }

  std::vector<Message> Shapes(const std::string& name, RrType type) const {
    return QueryShapes(name, type, config_.cookies, path_.client.ip, clock_.Now());
  }

  // For every shape of the query.
  void Store(const std::string& name, RrType type, const UpstreamAnswer& answer) {
    for (const Message& request : Shapes(name, type)) {
      Query query;
      ParseQuery(request, query);
      cache_.Insert(QuestionOf(query), answer, clock_.Monotonic());
    }
  }

  std::unique_ptr<Worker> MakeWorker(bool direct) {
    return std::make_unique<Worker>(
        WorkerSettings{&catalog_, std::make_shared<const AnswerConfig>(config_)},
        std::make_unique<CacheOnly>(cache_, clock_, direct), clock_, 1);
  }

  Message Ask(Worker& worker, const Message& request) {
    worker.BeginBatch();
    const size_t octets = worker.Handle(request, path_, reply_).value_or(0);
    worker.EndBatch();
    return {reply_.begin(), reply_.begin() + static_cast<ptrdiff_t>(octets)};
  }

  // The share of the query's shapes that take the fast path. All replies must be the same.
  double Compare(const std::string& name, RrType type) {
    const std::unique_ptr<Worker> fast = MakeWorker(true), general = MakeWorker(false);
    const std::vector<Message> requests = Shapes(name, type);
    for (size_t i = 0; i < requests.size(); ++i) {
      const Message expected = Ask(*general, requests[i]);
      EXPECT_FALSE(expected.empty());
      EXPECT_EQ(Ask(*fast, requests[i]), expected) << name << ", shape " << i;
    }
    EXPECT_EQ(general->counters().fast_path.value(), 0u);
    EXPECT_EQ(fast->counters().forwarded.value(), general->counters().forwarded.value());
    EXPECT_EQ(fast->counters().resolved.value(), general->counters().resolved.value());
    return static_cast<double>(fast->counters().fast_path.value()) /
           static_cast<double>(requests.size());
  }

  ManualClock clock_;
  AnswerCache cache_{4 << 20};
  Published<registry::Snapshot> catalog_{OneNode()};
  AnswerConfig config_;
  ReplyPath path_;
  Message reply_ = Message(kMessageOctetsMax);
};

TEST_F(FastCacheTest, PatchesIdCaseTtlsAndOrderAsTheGeneralPathDoes) {
  UpstreamAnswer validated = Reply(Rcode::kNoError, {"www.example. 2000000 IN A 192.0.2.1"});
  validated.authentic_data = true;
  UpstreamAnswer blocked = Reply(Rcode::kNxDomain, {}, kSoaLines);
  blocked.extended_error = {InfoCode::kBlocked};
  blocked.error_text = "on a list";
  const struct {
    const char* shows;
    RrType type;
    UpstreamAnswer answer;
  } rows[] = {
      {"validated, with a TTL above the limit", RrType::kA, validated},
      {"addresses with different TTLs behind an alias", RrType::kA,
       Reply(Rcode::kNoError,
             {"www.example. 300 IN CNAME Web.Other.", "web.other. 100 IN A 192.0.2.1",
              "web.other. 110 IN A 192.0.2.2", "web.other. 120 IN A 192.0.2.3"},
             {"other. 900 IN NS ns.other."},
             {"ns.other. 900 IN AAAA 2001:db8::1", "ns.other. 900 IN AAAA 2001:db8::2",
              "glue.elsewhere. 900 IN A 192.0.2.8", "glue.elsewhere. 900 IN A 192.0.2.9"})},
      {"no data", RrType::kAaaa, Reply(Rcode::kNoError, {}, kSoaLines)},
      {"no data behind an alias", RrType::kAaaa,
       Reply(Rcode::kNoError, {"www.example. 300 IN CNAME web.example."}, kSoaLines)},
      {"no name", RrType::kA, Reply(Rcode::kNxDomain, {}, kSoaLines)},
      {"an extended error", RrType::kA, blocked},
      {"names in RDATA", RrType::kMx,
       Reply(Rcode::kNoError, {"www.example. 60 IN MX 1 mail.WWW.example.",
                               "www.example. 60 IN MX 2 www.example."})},
      {"names that stay uncompressed", RrType::kSrv,
       Reply(Rcode::kNoError, {"www.example. 60 IN SRV 1 1 80 Host.www.example."})},
  };
  for (const auto& row : rows) {
    SCOPED_TRACE(row.shows);
    Store("wWw.example.", row.type, row.answer);
    for (const Transport transport : {Transport::kUdp, Transport::kTcp}) {
      path_.transport = transport;
      EXPECT_EQ(Compare("www.example.", row.type), 1);
      clock_.Advance(absl::Milliseconds(20'500));
      EXPECT_EQ(Compare("WWW.Example.", row.type), 1);
    }
  }
}

TEST_F(FastCacheTest, LeavesExpiredAndOversizedAnswersToTheGeneralPath) {
  Lines many;
  for (int i = 0; i < 60; ++i)
    many.push_back(absl::StrFormat("big.example. 60 IN A 192.0.2.%d", i));
  Store("big.example.", RrType::kA, Reply(Rcode::kNoError, many));
  const double share = Compare("big.example.", RrType::kA);
  EXPECT_GT(share, 0);
  EXPECT_LT(share, 1) << "it does not fit in 512 bytes";
  clock_.Advance(absl::Seconds(60));
  EXPECT_EQ(Compare("big.example.", RrType::kA), 0);
  EXPECT_EQ(Compare("never.example.", RrType::kA), 0);
}

TEST_F(FastCacheTest, AppliesEveryRuleOfTheGeneralPath) {
  Store("inside.example.", RrType::kA,
        Reply(Rcode::kNoError, {"inside.example. 60 IN A 10.1.1.1"}));
  Store("www.example.", RrType::kA, Reply(Rcode::kNoError, {"www.example. 60 IN A 192.0.2.1"}));
  Store("home.example.", RrType::kA,
        Reply(Rcode::kNxDomain, {"home.example. 60 IN CNAME alpha.node.consul."}, kSoaLines));
  Store("beta.node.consul.", RrType::kA, Reply(Rcode::kNxDomain, {}, kSoaLines));
  for (const char* name :
       {"1.0.0.10.in-addr.arpa.", "2.0.0.10.in-addr.arpa.", "0.0.10.in-addr.arpa."}) {
    Store(name, RrType::kPtr, Reply(Rcode::kNxDomain, {}, kSoaLines));
  }
  EXPECT_LT(Compare("home.example.", RrType::kA), 0.1) << "with RD, the alias is followed";
  EXPECT_EQ(Compare("beta.node.consul.", RrType::kA), 0) << "cached before a change of domain";
  EXPECT_EQ(Compare("1.0.0.10.in-addr.arpa.", RrType::kPtr), 0) << "a registered address";
  EXPECT_EQ(Compare("0.0.10.in-addr.arpa.", RrType::kPtr), 0) << "above a registered address";
  EXPECT_EQ(Compare("2.0.0.10.in-addr.arpa.", RrType::kPtr), 1);

  EXPECT_EQ(Compare("inside.example.", RrType::kA), 1);
  config_.rebind_protection = true;
  EXPECT_EQ(Compare("inside.example.", RrType::kA), 0);
  EXPECT_EQ(Compare("www.example.", RrType::kA), 1);
  config_.rebind_allow.Set(*Name::FromText("inside.example."), {});
  EXPECT_EQ(Compare("inside.example.", RrType::kA), 1);

  const AnswerConfig usual = config_;
  config_.may_recurse = {*Cidr::Parse("198.51.100.0/24")};
  EXPECT_EQ(Compare("www.example.", RrType::kA), 0);
  config_ = usual;
  config_.only_forward_zones = true;
  EXPECT_EQ(Compare("www.example.", RrType::kA), 0);
  config_ = usual;
  config_.compression = false;
  EXPECT_EQ(Compare("www.example.", RrType::kA), 0);
  config_ = usual;
  config_.cookies.required = true;
  EXPECT_LT(Compare("www.example.", RrType::kA), 1);
}

TEST_F(FastCacheTest, AHostNameAsAddressIsResolvedFromTheCache) {
  UpstreamAnswer filtered = Reply(Rcode::kNoError, {"www.example. 60 IN A 0.0.0.0"});
  filtered.extended_error = {InfoCode::kBlocked};
  Lines many;
  many.reserve(60);
  for (int i = 0; i < 60; ++i)
    many.push_back(absl::StrFormat("www.example. 60 IN A 192.0.2.%d", i));
  const struct {
    const char* shows;
    RrType type;
    UpstreamAnswer answer;
    bool is_fast;
  } rows[] = {
      {"one address", RrType::kA, Reply(Rcode::kNoError, {"www.example. 60 IN A 192.0.2.1"}), true},
      {"addresses behind aliases", RrType::kAaaa,
       Reply(Rcode::kNoError,
             {"www.example. 300 IN CNAME Edge.www.example.",
              "edge.www.example. 70 IN CNAME web.other.", "web.other. 60 IN AAAA 2001:db8::1",
              "web.other. 70 IN AAAA 2001:db8::2", "web.other. 80 IN AAAA 2001:db8::3"},
             {"other. 900 IN NS ns.other."}, {"ns.other. 900 IN AAAA 2001:db8::9"}),
       true},
      {"no data", RrType::kAaaa, Reply(Rcode::kNoError, {}, kSoaLines), true},
      {"no data behind an alias", RrType::kAaaa,
       Reply(Rcode::kNoError, {"www.example. 300 IN CNAME web.example."}, kSoaLines), true},
      {"more than fit in 512 bytes", RrType::kA, Reply(Rcode::kNoError, many), true},
      {"no name", RrType::kA, Reply(Rcode::kNxDomain, {}, kSoaLines), false},
      {"an extended error", RrType::kA, filtered, false},
      {"an alias back into our zone", RrType::kA,
       Reply(Rcode::kNoError, {"www.example. 60 IN CNAME alpha.node.consul."}, kSoaLines), false},
      {"another type among the addresses", RrType::kA,
       Reply(Rcode::kNoError, {"www.example. 60 IN A 192.0.2.1", "www.example. 60 IN TXT \"abc\""}),
       false},
  };
  config_.service_ttls = ServiceTtls({{"*", 7}});
  for (const auto& row : rows) {
    SCOPED_TRACE(row.shows);
    cache_.Insert({.qname = *Name::FromText("www.example."), .qtype = row.type}, row.answer,
                  clock_.Monotonic());
    for (const Transport transport : {Transport::kUdp, Transport::kTcp}) {
      path_.transport = transport;
      config_.standard = !config_.standard;
      for (const char* name : {"hosted.service.consul.", "Two.service.dc1.Consul."}) {
        EXPECT_EQ(Compare(name, row.type) > 0, row.is_fast) << name;
      }
    }
  }
}

TEST_F(FastCacheTest, AHostNameNeedsAFreshEntryAndSomebodyToForwardTo) {
  cache_.Insert({.qname = *Name::FromText("www.example.")},
                Reply(Rcode::kNoError, {"www.example. 60 IN A 192.0.2.1"}), clock_.Monotonic());
  const std::unique_ptr<Worker> worker = MakeWorker(true);
  for (int i = 0; i < 10; ++i) Ask(*worker, Shapes("hosted.service.consul.", RrType::kA).front());
  EXPECT_EQ(worker->counters().fast_cache_hits.value(), 10u);
  EXPECT_EQ(static_cast<CacheOnly&>(worker->resolver()).renewals, 1);
  EXPECT_EQ(Compare("hosted.service.consul.", RrType::kSrv), 0);
  EXPECT_EQ(Compare("inside.service.consul.", RrType::kA), 0);
  config_.only_forward_zones = true;
  EXPECT_EQ(Compare("hosted.service.consul.", RrType::kA), 0);
  config_.only_forward_zones = false;
  clock_.Advance(absl::Seconds(60));
  EXPECT_EQ(Compare("hosted.service.consul.", RrType::kA), 0);
}

class OwnRecordsTest : public FastCacheTest {
 protected:
  void SetRecords(const Lines& lines) {
    const std::vector<Name> zones = {config_.zones.front().name};
    config_.records = std::make_shared<const OwnRecords>(
        Reply(Rcode::kNoError, lines).answer, zones,
        [](size_t, std::string_view why) { ADD_FAILURE() << why; });
  }
  Judged Read(const std::string& name, RrType type) {
    return Judge(Ask(*MakeWorker(true), MakeQuery(name, type))).value();
  }
};

TEST_F(OwnRecordsTest, TheFastPathWritesWhatTheGeneralPathDoes) {
  Lines lines = {"nas.corp. 5 IN A 10.0.0.2", "*.apps.corp. 7 IN CNAME nas.corp.",
                 "out.corp. 0 IN CNAME www.example."};
  for (int i = 0; i < 60; ++i) lines.push_back(absl::StrFormat("many.corp. 0 IN A 10.0.1.%d", i));
  SetRecords(lines);
  const std::shared_ptr<const registry::Snapshot> snapshot = OneNode();
  CookieMaker cookies(config_.cookies);
  for (const char* name : {"NAS.corp.", "a.b.apps.corp.", "many.corp."}) {
    for (const RrType type : {RrType::kA, RrType::kAaaa, RrType::kCname, RrType::kAny}) {
      for (const Message& request : Shapes(name, type)) {
        Random random(1);
        AnswerScratch scratch;
        const std::vector<ExternalAnswer> nothing;
        AnswerContext context{config_, *snapshot, Transport::kUdp, random, scratch, nothing};
        context.client = path_.client.ip;
        context.cookies = &cookies;
        context.clock = &clock_;
        Query query;
        Message general(kMessageOctetsMax);
        general.resize(HandleQuery(request, context, query, general).reply_octets);
        const std::unique_ptr<Worker> worker = MakeWorker(true);
        EXPECT_EQ(Ask(*worker, request), general) << name;
        EXPECT_EQ(worker->counters().fast_path.value(), 1u) << name;
      }
    }
  }
  EXPECT_EQ(Read("x.apps.corp.", RrType::kA).answer,
            (Lines{"nas.corp. 5 IN A 10.0.0.2", "x.apps.corp. 7 IN CNAME nas.corp."}));
  EXPECT_EQ(Read("x.apps.corp.", RrType::kAaaa).authority,
            Lines{"nas.corp. 0 IN SOA localhost. nobody.invalid. 1 3600 1200 604800 0"});
  const Judged cut = Read("many.corp.", RrType::kA);
  EXPECT_EQ(cut.Status(), "NOERROR QR AA TC RD RA");
  EXPECT_EQ(cut.answer.size(), 30u);
  EXPECT_EQ(Read("out.corp.", RrType::kA).rcode, static_cast<int>(Rcode::kServFail))
      << "the recursors fail, and a bare CNAME would deny the address";
}

TEST_F(OwnRecordsTest, NoCachedAnswerHidesARecordOrKeepsOne) {
  cache_.Insert({.qname = *Name::FromText("www.example.")},
                Reply(Rcode::kNoError, {"www.example. 60 IN CNAME edge.example.",
                                        "edge.example. 60 IN A 192.0.2.1"}),
                clock_.Monotonic());
  const struct {
    const char* shows;
    Lines records;
    std::string address;
  } rows[] = {
      {"the cached name", {"www.example. 0 IN A 10.0.0.2"}, "10.0.0.2"},
      {"its target", {"edge.example. 0 IN A 10.0.0.3"}, "10.0.0.3"},
      {"another name", {"other.example. 0 IN A 10.0.0.4"}, "192.0.2.1"},
  };
  for (const auto& row : rows) {
    SetRecords(row.records);
    for (const char* name : {"www.example.", "hosted.service.consul."}) {
      Lines addresses;
      for (const std::string& line : Read(name, RrType::kA).answer) {
        const size_t type = line.find(" IN A ");
        if (type != std::string::npos) addresses.push_back(line.substr(type + 6));
      }
      EXPECT_EQ(addresses, Lines{row.address}) << row.shows << ", " << name;
    }
  }
  EXPECT_GT(Compare("hosted.service.consul.", RrType::kA), 0) << "other names stay fast";
}

TEST_F(FastCacheTest, APopularAnswerIsReportedOnceAndAFlushIsSeenAtOnce) {
  Store("www.example.", RrType::kA, Reply(Rcode::kNoError, {"www.example. 60 IN A 192.0.2.1"}));
  const std::unique_ptr<Worker> worker = MakeWorker(true);
  const Message request = Shapes("www.example.", RrType::kA).front();
  for (int i = 0; i < 10; ++i) Ask(*worker, request);
  EXPECT_EQ(worker->counters().fast_cache_hits.value(), 10u);
  EXPECT_EQ(static_cast<CacheOnly&>(worker->resolver()).renewals, 1);
  cache_.Flush();
  EXPECT_EQ(Ask(*worker, request)[3] & 0x0f, static_cast<int>(Rcode::kServFail));
}

}  // namespace
}  // namespace pharos::dns
