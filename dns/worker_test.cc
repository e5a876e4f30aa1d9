#include "dns/worker.h"

#include <gtest/gtest.h>

#include <array>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "base/testing/manual_clock.h"
#include "dns/answer/names/own_records.h"
#include "dns/testing/upstream_test_message.h"
#include "dns/transfer/transfer.h"
#include "registry/catalog.h"

namespace pharos::dns {
namespace {

// Answers nobody until told.
class SlowResolver : public Resolver {
 public:
  SlowResolver() { answer.rcode = Rcode::kNxDomain; }
  void Resolve(const UpstreamQuestion& /*question*/, MonotonicTime /*now*/, Done done) override {
    if (at_once) return done(answer);
    waiting.push_back(std::move(done));
  }
  std::optional<UpstreamAnswer> FindCached(const UpstreamQuestion& question) override {
    return question.qname == cached_name ? std::optional(answer) : std::nullopt;
  }
  void Close(std::function<void()> closed) override { closed(); }
  void AnswerAll() {
    for (const Done& done : std::exchange(waiting, {})) done(answer);
  }

  bool at_once = false;
  Name cached_name;
  UpstreamAnswer answer;  // NXDOMAIN.
  std::vector<Done> waiting;
};

struct Sent {
  SocketAddress client;
  Rcode rcode;
  std::vector<uint8_t> message;
};

class SentReplies : public Listener {
 public:
  void Send(const ReplyPath& path, Octets message) override {
    sent.push_back({path.client,
                    static_cast<Rcode>(LoadU16(&message[2]) & 0x0f),
                    {message.begin(), message.end()}});
  }
  std::vector<Sent> sent;
};

std::vector<uint8_t> MakeQuery(std::string_view name) {
  std::vector<uint8_t> message = {0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0};
  const Name qname = *Name::FromText(name);
  message.insert(message.end(), qname.wire().begin(), qname.wire().end());
  message.insert(message.end(), {0, 1, 0, 1});
  return message;
}

std::unique_ptr<const registry::Snapshot> MakeSnapshot() {
  registry::Catalog catalog("dc1");
  catalog::v1::Command command;
  command.mutable_register_()->mutable_node()->set_name("node-1");
  command.mutable_register_()->mutable_node()->set_address("10.0.0.1");
  CHECK(catalog.Apply(1, command).ok());
  return catalog.MakeSnapshot();
}

// What an observer is told, kept.
struct Told {
  size_t queries = 0;
  std::vector<std::pair<AnswerSource, size_t>> answers;  // With the length of the reply.
};

class Recorder : public QueryObserver {
 public:
  explicit Recorder(Told& told) : told_(told) {}
  void OnQuery(const ReplyPath& /*path*/, Octets /*message*/, absl::Time /*now*/) override {
    ++told_.queries;
  }
  void OnAnswered(const AnsweredQuery& answered) override {
    told_.answers.emplace_back(answered.source, answered.reply.size());
  }

 private:
  Told& told_;
};

class WorkerTest : public testing::Test {
 protected:
  WorkerTest() {
    config_.zones.push_back(*Zone::Make("consul.", "dc1"));
    config_.datacenter = "dc1";
    config_.recursion_available = true;
    auto resolver = std::make_unique<SlowResolver>();
    resolver_ = resolver.get();
    worker_ = std::make_unique<Worker>(
        WorkerSettings{&catalog_, std::make_shared<const AnswerConfig>(config_)},
        std::move(resolver), clock_, 1);
  }
  void SetOptions(const WorkerOptions& options) {
    worker_->Change([&](WorkerSettings& settings) { settings.options = options; });
  }
  void UseConfig() {
    worker_->Change([this](WorkerSettings& settings) {
      settings.config = std::make_shared<const AnswerConfig>(config_);
    });
  }

  // The reply if there is one at once.
  Octets Ask(std::string_view name, std::string_view client = "192.0.2.1",
             Transport transport = Transport::kUdp) {
    return AskRaw(MakeQuery(name), client, transport);
  }
  Octets AskRaw(Octets request, std::string_view client, Transport transport = Transport::kUdp) {
    ReplyPath path;
    path.listener = &listener_;
    path.transport = transport;
    path.client = {*IpAddress::Parse(client), ++port_};
    worker_->BeginBatch();
    const size_t octets = worker_->Handle(request, path, reply_).value_or(0);
    worker_->EndBatch();
    return Octets(reply_).first(octets);
  }
  static Rcode RcodeOf(Octets reply) { return static_cast<Rcode>(LoadU16(&reply[2]) & 0x0f); }

  AnswerConfig config_;
  ManualClock clock_;
  Published<registry::Snapshot> catalog_{MakeSnapshot()};
  SentReplies listener_;
  SlowResolver* resolver_;
  std::unique_ptr<Worker> worker_;
  uint16_t port_ = 0;
  std::vector<uint8_t> reply_ = std::vector<uint8_t>(kMessageOctetsMax);
};

TEST_F(WorkerTest, AClientAtItsLimitLosesItsOldestQuery) {
  SetOptions({.rate_limit = {}, .forwards_per_client_max = 2});
  EXPECT_TRUE(Ask("a.example.").empty());
  EXPECT_TRUE(Ask("b.example.").empty());
  EXPECT_TRUE(Ask("c.example.").empty());
  ASSERT_EQ(listener_.sent.size(), 1u);
  EXPECT_EQ(listener_.sent[0].client.port, 1);
  EXPECT_EQ(listener_.sent[0].rcode, Rcode::kServFail);
  EXPECT_EQ(worker_->counters().refused_at_client_bound.value(), 1u);

  EXPECT_TRUE(Ask("c.example.", "192.0.2.2").empty()) << "another client is not its neighbour";
  EXPECT_FALSE(Ask("nosuch.service.consul.").empty()) << "names of ours wait for nobody";

  resolver_->AnswerAll();
  ASSERT_EQ(listener_.sent.size(), 4u);
  EXPECT_TRUE(Ask("d.example.").empty());
  EXPECT_EQ(worker_->counters().refused_at_client_bound.value(), 1u) << "its places are free again";
}

TEST_F(WorkerTest, AClientAtItsLimitStillGetsCachedAnswers) {
  SetOptions({.rate_limit = {}, .forwards_per_client_max = 1});
  EXPECT_TRUE(Ask("a.example.").empty());
  resolver_->at_once = true;
  const Octets reply = Ask("cached.example.");
  ASSERT_FALSE(reply.empty());
  EXPECT_EQ(RcodeOf(reply), Rcode::kNxDomain);
  EXPECT_EQ(resolver_->waiting.size(), 1u);
  EXPECT_EQ(worker_->counters().refused_at_client_bound.value(), 0u);
}

TEST_F(WorkerTest, AQueryThatIsShedGetsItsCachedAnswer) {
  SetOptions({.rate_limit = {}, .forwards_per_client_max = 1'000'000});
  resolver_->cached_name = *Name::FromText("cached.example.");
  ASSERT_TRUE(Ask("cached.example.").empty());
  for (size_t i = 0; i < PendingQueries::kWaitingMax; ++i) ASSERT_TRUE(Ask("a.example.").empty());
  ASSERT_EQ(listener_.sent.size(), 1u);
  EXPECT_EQ(listener_.sent[0].rcode, Rcode::kNxDomain);
}

TEST_F(WorkerTest, AnswersThatAreThereAtOnceDoNotCount) {
  SetOptions({.rate_limit = {}, .forwards_per_client_max = 1});
  resolver_->at_once = true;
  for (int i = 0; i < 10; ++i) EXPECT_EQ(RcodeOf(Ask("a.example.")), Rcode::kNxDomain);
}

uint64_t CountOf(const DurationHistogram& histogram) {
  uint64_t count = 0;
  for (size_t i = 0; i <= DurationHistogram::kBoundsUs.size(); ++i) count += histogram.bucket(i);
  return count;
}

TEST_F(WorkerTest, TheLatencyOfAForwardedQueryIsItsWait) {
  worker_->EndInterval();
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(Ask("a.example.").empty());
  for (int i = 0; i < 3; ++i) ASSERT_FALSE(Ask("node-1.node.consul.").empty());
  clock_.Advance(absl::Milliseconds(300));
  resolver_->AnswerAll();
  const DurationHistogram& forwarded = worker_->counters().forwarded_latency;
  EXPECT_EQ(CountOf(forwarded), 10u);
  EXPECT_EQ(forwarded.shortest_ns(), 300'000'000u);
  EXPECT_EQ(forwarded.longest_ns(), 300'000'000u);
  EXPECT_EQ(CountOf(worker_->counters().latency), 3u);
}

TEST_F(WorkerTest, SampledLatenciesStandForAllQueriesOfARepeatingPattern) {
  for (int i = 0; i < 8000; ++i) {
    Ask("node-1.node.consul.");
    Ask("a.example.");
    resolver_->AnswerAll();
  }
  EXPECT_NEAR(static_cast<double>(CountOf(worker_->counters().latency)), 8000, 1000);
  EXPECT_EQ(CountOf(worker_->counters().forwarded_latency), 8000u);
}

TEST_F(WorkerTest, AClientThatMayNotRecurseIsRefused) {
  config_.may_recurse = {*Cidr::Parse("192.0.2.0/24")};
  UseConfig();
  resolver_->at_once = true;
  EXPECT_EQ(RcodeOf(Ask("a.example.")), Rcode::kNxDomain);
  EXPECT_EQ(RcodeOf(Ask("a.example.", "198.51.100.1")), Rcode::kRefused);
}

TEST_F(WorkerTest, EveryReplyToASignedQueryIsSigned) {
  const TsigKey key = *TsigKey::Parse("key:c2VjcmV0");
  config_.transfer = std::make_shared<TransferConfig>(
      TransferConfig{.allow = {}, .keys = {key}, .store = std::make_shared<ZoneStore>()});
  config_.transferred_zones = {config_.zones.front().name};
  config_.transfer_serial = [] { return 1; };
  config_.may_recurse = {*Cidr::Parse("192.0.2.0/24")};
  UseConfig();
  SetOptions({.rate_limit = {.responses_per_second = 1, .slip = 1}, .forwards_per_client_max = 1});
  TsigContext client(key);
  const auto ask = [&](std::string_view name, std::string_view from = "192.0.2.1") {
    std::vector<uint8_t> request = MakeQuery(name);
    client = TsigContext(key);
    client.Sign(request, clock_.Now());
    return AskRaw(request, from);
  };
  const auto verifies = [&](TsigContext context, Octets reply) {
    const FoundTsig found = FindTsig(reply);
    return found.record && context.Check(reply, *found.record, clock_.Now()) == TsigError::kNone;
  };
  const auto is_signed = [&](Octets reply) { return verifies(client, reply); };

  EXPECT_TRUE(is_signed(ask("nosuch.service.consul."))) << "the fast path";
  EXPECT_TRUE(is_signed(ask("node-1.node.consul."))) << "the general path";
  const Octets slipped = ask("node-1.node.consul.");
  EXPECT_NE(LoadU16(&slipped[2]) & kFlagTc, 0);
  EXPECT_TRUE(is_signed(slipped)) << "truncated by the rate limit";
  EXPECT_TRUE(is_signed(ask("a.example.", "198.51.100.1"))) << "recursion refused";
  EXPECT_TRUE(ask("a.example.").empty());
  const TsigContext oldest = client;
  EXPECT_TRUE(ask("b.example.").empty());
  resolver_->AnswerAll();
  ASSERT_EQ(listener_.sent.size(), 2u);
  EXPECT_TRUE(verifies(oldest, listener_.sent[0].message)) << "too many are waiting";
  EXPECT_TRUE(is_signed(listener_.sent[1].message)) << "from a recursor";
  resolver_->at_once = true;
  EXPECT_TRUE(is_signed(ask("a.example."))) << "from the cache";
}

TEST_F(WorkerTest, RateLimitAndObserversLeaveTheFastPathOpen) {
  Told told;
  std::vector<std::unique_ptr<QueryObserver>> observers;
  observers.push_back(std::make_unique<Recorder>(told));
  worker_->SetObservers(std::move(observers));
  SetOptions({.rate_limit = {.nxdomains_per_second = 1, .slip = 0}});
  EXPECT_FALSE(Ask("nosuch.service.consul.").empty());
  EXPECT_TRUE(Ask("nosuch.service.consul.").empty());
  EXPECT_FALSE(Ask("node-1.node.consul.").empty());
  EXPECT_EQ(worker_->counters().fast_path.value(), 2u);
  EXPECT_EQ(told.queries, 3u);
  EXPECT_EQ(told.answers.size(), 3u);
}

TEST_F(WorkerTest, WhenAllPlacesAreTakenTheOldestGetsServFail) {
  SetOptions({.rate_limit = {}, .forwards_per_client_max = 1'000'000});
  for (size_t i = 0; i < PendingQueries::kWaitingMax; ++i) ASSERT_TRUE(Ask("a.example.").empty());
  EXPECT_TRUE(listener_.sent.empty());
  EXPECT_TRUE(Ask("b.example.").empty()) << "the newest waits";
  ASSERT_EQ(listener_.sent.size(), 1u);
  EXPECT_EQ(listener_.sent[0].client.port, 1) << "the first that asked";
  EXPECT_EQ(listener_.sent[0].rcode, Rcode::kServFail);
  EXPECT_EQ(worker_->counters().shed.value(), 1u);

  resolver_->AnswerAll();
  EXPECT_EQ(listener_.sent.size(), 1 + PendingQueries::kWaitingMax)
      << "each has one answer, and only one";
  EXPECT_EQ(listener_.sent.back().rcode, Rcode::kNxDomain);
}

// Shedding frees places, not what the resolver has to do; that has a bound, too.
TEST_F(WorkerTest, TooManyQuestionsUnderWayAreRefusedAtOnce) {
  SetOptions({.rate_limit = {}, .forwards_per_client_max = 1'000'000});
  for (size_t i = 0; i < PendingQueries::kQuestionsMax; ++i) ASSERT_TRUE(Ask("a.example.").empty());
  EXPECT_EQ(RcodeOf(Ask("a.example.")), Rcode::kServFail);
  EXPECT_EQ(worker_->counters().refused_at_bound.value(), 1u);
  resolver_->cached_name = *Name::FromText("cached.example.");
  EXPECT_EQ(RcodeOf(Ask("cached.example.")), Rcode::kNxDomain);
}

TEST_F(WorkerTest, LimitsRepliesByUdpAndNeverByTcp) {
  SetOptions({.rate_limit = {.nxdomains_per_second = 2}});
  const auto ask = [this] { return Ask("nosuch.service.consul."); };
  EXPECT_EQ(RcodeOf(ask()), Rcode::kNxDomain);
  EXPECT_EQ(RcodeOf(ask()), Rcode::kNxDomain);
  EXPECT_TRUE(ask().empty());
  const Octets slipped = ask();
  ASSERT_EQ(slipped.size(), kHeaderOctets + Name::FromText("nosuch.service.consul.")->size() + 4)
      << "the question and nothing else";
  EXPECT_EQ(RcodeOf(slipped), Rcode::kNxDomain);
  EXPECT_NE(LoadU16(&slipped[2]) & kFlagTc, 0);
  EXPECT_NE(LoadU16(&slipped[2]) & kFlagAa, 0);
  EXPECT_EQ(LoadU16(&slipped[8]), 0) << "no authority";
  for (int i = 0; i < 10; ++i) {
    EXPECT_FALSE(Ask("nosuch.service.consul.", "192.0.2.1", Transport::kTcp).empty());
  }
  clock_.Advance(absl::Minutes(1));
  EXPECT_EQ(LoadU16(&ask()[8]), 1);
}

TEST_F(WorkerTest, LimitsAnswersOfTheRecursorsWhenTheyCome) {
  SetOptions({.rate_limit = {.nxdomains_per_second = 2, .slip = 0}});
  for (int i = 0; i < 5; ++i) EXPECT_TRUE(Ask("a.example.").empty());
  resolver_->AnswerAll();
  EXPECT_EQ(listener_.sent.size(), 2u);
  EXPECT_EQ(worker_->rate_limiter()->counters().dropped.value(), 3u);
}

TEST_F(WorkerTest, ARateLimitThatStaysTheSameRemembers) {
  const WorkerOptions options{.rate_limit = {.nxdomains_per_second = 1, .slip = 0}};
  SetOptions(options);
  EXPECT_FALSE(Ask("nosuch.service.consul.").empty());
  SetOptions(options);
  EXPECT_TRUE(Ask("nosuch.service.consul.").empty());
  SetOptions({.rate_limit = {.nxdomains_per_second = 2, .slip = 0}});
  EXPECT_FALSE(Ask("nosuch.service.consul.").empty());
  SetOptions({});
  EXPECT_EQ(worker_->rate_limiter(), nullptr);
  EXPECT_FALSE(Ask("nosuch.service.consul.").empty());
}

TEST_F(WorkerTest, TellsObserversWhereEachAnswerCameFrom) {
  Told told;
  std::vector<std::unique_ptr<QueryObserver>> observers;
  observers.push_back(std::make_unique<Recorder>(told));
  SetOptions({.rate_limit = {.errors_per_second = 1, .slip = 0}, .forwards_per_client_max = 1});
  worker_->SetObservers(std::move(observers));
  const size_t zone = Ask("nosuch.service.consul.").size();
  EXPECT_TRUE(Ask("a.example.").empty());
  EXPECT_TRUE(Ask("b.example.").empty());
  const size_t bound = listener_.sent.at(0).message.size();
  EXPECT_TRUE(Ask("b.example.").empty()) << "a second error in this second";
  resolver_->AnswerAll();
  resolver_->at_once = true;
  const size_t cache = Ask("a.example.").size();
  EXPECT_EQ(told.queries, 5u);
  const std::vector<std::pair<AnswerSource, size_t>> want = {{AnswerSource::kZone, zone},
                                                             {AnswerSource::kBound, bound},
                                                             {AnswerSource::kRateLimit, 0},
                                                             {AnswerSource::kUpstream, cache},
                                                             {AnswerSource::kCache, cache}};
  EXPECT_EQ(told.answers, want);
  worker_->SetObservers({});
  Ask("a.example.");
  EXPECT_EQ(told.queries, 5u);
}

TEST_F(WorkerTest, AtTheStartOnlyQueriesThatWouldFailWait) {
  registry::SharedFreshness freshness(registry::Freshness::kCatchingUp);
  worker_->Change([&](WorkerSettings& settings) {
    settings.freshness = &freshness;
    settings.is_starting = true;
  });
  resolver_->at_once = true;
  resolver_->answer.rcode = Rcode::kServFail;
  EXPECT_FALSE(Ask("a.example.").empty());
  EXPECT_FALSE(Ask("node-1.node.consul.").empty());
  EXPECT_TRUE(Ask("early.node.consul.").empty());
  clock_.Advance(absl::Seconds(1));
  EXPECT_TRUE(Ask("late.node.consul.").empty());

  worker_->pending().AnswerHeld(clock_.Monotonic());
  ASSERT_EQ(listener_.sent.size(), 1u);
  EXPECT_EQ(listener_.sent[0].rcode, Rcode::kServFail);
  freshness.Set(registry::Freshness::kFresh);
  worker_->pending().AnswerHeld(MonotonicTime::InfiniteFuture());
  ASSERT_EQ(listener_.sent.size(), 2u);
  EXPECT_EQ(listener_.sent[1].rcode, Rcode::kNxDomain);
}

TEST_F(WorkerTest, AnOwnCnameWaitsForTheCatalogAsItsTargetWould) {
  const std::vector<Record> records = {MakeRecord("a.example. 0 IN A 10.0.0.2"),
                                       MakeRecord("b.example. 0 IN CNAME node-1.node.consul.")};
  config_.records = std::make_shared<const OwnRecords>(
      records, std::span<const Name>(), [](size_t, std::string_view why) { ADD_FAILURE() << why; });
  UseConfig();
  registry::SharedFreshness freshness(registry::Freshness::kAbsent);
  worker_->Change([&](WorkerSettings& settings) { settings.freshness = &freshness; });
  EXPECT_EQ(RcodeOf(Ask("a.example.")), Rcode::kNoError);
  EXPECT_EQ(RcodeOf(Ask("b.example.")), Rcode::kServFail);

  worker_->Change([](WorkerSettings& settings) { settings.is_starting = true; });
  EXPECT_TRUE(Ask("b.example.").empty());
  freshness.Set(registry::Freshness::kFresh);
  worker_->pending().AnswerHeld(MonotonicTime::InfiniteFuture());
  ASSERT_EQ(listener_.sent.size(), 1u);
  EXPECT_EQ(listener_.sent[0].rcode, Rcode::kNoError);
  EXPECT_EQ(LoadU16(&listener_.sent[0].message[6]), 2) << "the CNAME and the address";
}

}  // namespace
}  // namespace pharos::dns
