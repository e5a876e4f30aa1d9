// A server's catalog and copies of its parts, connected by queues in place of calls.
#include "cluster/parts/part_session.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/random.h"
#include "registry/copies/partial_catalog.h"

namespace pharos::cluster {
namespace {
namespace parts_test {

using catalog::v1::Command;
using registry::Topic;

MemoryBudget::Options BudgetOf(uint64_t bytes) {
  return {.left_bytes = [] { return uint64_t{0}; }, .bytes_min = bytes};
}

Command Instance(const std::string& node, const std::string& id, const std::string& service,
                 const std::string& output = "") {
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(node);
  change.mutable_node()->set_address("10.0.0.1");
  change.add_services()->set_id(id);
  change.mutable_services(0)->set_name(service);
  catalog::v1::HealthCheck& check = *change.add_checks();
  check.set_id("check-" + id);
  check.set_service_id(id);
  check.set_status(catalog::v1::HEALTH_STATUS_PASSING);
  check.set_output(output);
  return command;
}

std::shared_ptr<const acl::Authorizer> AllBut(acl::Resource resource, const std::string& name) {
  return std::make_shared<acl::Authorizer>(
      std::vector<acl::Rule>{{resource, false, name, acl::Level::kDeny}},
      acl::Authorizer::Otherwise::kAllow, "");
}

// What a copy can be fed from.
struct Source {
  ~Source() { feed->Advance(nullptr); }
  void Publish(std::unique_ptr<const registry::Snapshot> next) {
    feed->Advance(next.get());
    snapshot = std::move(next);
    feed->Wake();
  }
  OpenPart Opener() const {
    return [its = feed](const std::string&, const Topic& topic, auto audience, uint64_t id) {
      return its->Open(topic, std::move(audience), id);
    };
  }

  std::shared_ptr<PartFeed> feed = std::make_shared<PartFeed>();
  std::unique_ptr<const registry::Snapshot> snapshot;
};

struct Origin : Source {
  Origin() {
    feed = std::make_shared<PartFeed>([this](const auto&, const auto&) { return rights; });
    feed->SetStanding({.is_there = true});
    Publish();
  }
  bool Apply(const Command& command) { return catalog.Apply(++index, command).ok(); }
  void Publish() { Source::Publish(catalog.MakeSnapshot()); }
  void Fill(const std::string& service, int count, bool on_one_node = false) {
    for (int i = 0; i < count; ++i) {
      const std::string id = absl::StrCat(service, i);
      EXPECT_TRUE(Apply(Instance(on_one_node ? "one" : id, id, service, std::string(400, 'x'))));
    }
    Publish();
  }

  registry::Catalog catalog{"dc1"};
  uint64_t index = 0;
  std::shared_ptr<const acl::Authorizer> rights = acl::Authorizer::Everything();
};

struct Copy : Source {
  Copy(Source& from, MemoryBudget& memory, PartAudience::Options options = {})
      : source(from), budget(memory), audience(std::move(options)) {
    audience.wake = [this] { is_awake = true; };
    Source::Publish(catalog.MakeSnapshot());
    Reconnect();
  }
  // Loses whatever is in flight.
  void Reconnect() {
    session = std::make_unique<PartSession>(source.Opener(), audience, "client", budget);
    requests.clear();
    responses.clear();
    for (const auto& [id, topic] : std::exchange(topics, {})) Subscribe(topic);
  }
  void Subscribe(const Topic& topic) {
    auto& added = *requests.emplace_back().add_subscribe();
    added.set_id(++last_id);
    added.set_topic(topic.text());
    topics[last_id] = topic;
  }
  void Evict(uint64_t id) {
    requests.emplace_back().add_unsubscribe(id);
    feed->SetStanding(topics.at(id), std::nullopt);
    catalog.Remove(topics.extract(id).mapped());
    Source::Publish(catalog.MakeSnapshot());
  }

  // Each of the three steps returns whether it had anything to do.
  bool Request() {
    if (requests.empty() || session->is_backlogged()) return false;
    EXPECT_TRUE(session->Take(requests.front()).ok());
    requests.pop_front();
    return is_awake = true;
  }
  bool Send() {
    if (!is_awake) return false;
    const std::optional<peer::v1::PartsResponse> response = session->Next(1000);
    if (response) responses.push_back(*response);
    return is_awake = response.has_value();
  }
  bool Receive() {
    if (responses.empty()) return false;
    const peer::v1::PartsResponse response = std::move(responses.front());
    responses.pop_front();
    received += response.SerializeAsString();
    for (const auto& end : response.ends()) ends.push_back(end);
    for (const auto& update : response.updates()) {
      if (update.more()) requests.emplace_back().set_acknowledged(1);
      if (!topics.contains(update.id())) continue;
      const Topic& topic = topics.at(update.id());
      last_update = update;
      EXPECT_EQ(catalog.Update(topic, update), 0u) << topic.text();
      Source::Publish(catalog.MakeSnapshot());
      if (!update.more()) feed->SetStanding(topic, PartFeed::Standing{.is_there = true});
      feed->Wake();
    }
    return true;
  }
  // Returns what has arrived meanwhile.
  std::string Settle() {
    while (Request() || Send() || Receive()) {
    }
    return std::exchange(received, "");
  }
  size_t InstancesOf(const std::string& service) const {
    const registry::ServiceEntry* const entry = snapshot->FindService(service);
    return entry == nullptr ? 0 : entry->instances.size();
  }

  Source& source;
  MemoryBudget& budget;
  PartAudience::Options audience;
  registry::PartialCatalog catalog{"dc1", false};
  std::unique_ptr<PartSession> session;
  std::map<uint64_t, Topic> topics;
  uint64_t last_id = 0;
  bool is_awake = false;
  std::deque<peer::v1::PartsRequest> requests;
  std::deque<peer::v1::PartsResponse> responses;
  std::string received;
  peer::v1::PartUpdate last_update;
  std::vector<peer::v1::PartsResponse::End> ends;
};

class PartSessionTest : public testing::Test {
 protected:
  uint64_t Used(MemoryPart part) { return budget_.Read().used_bytes[static_cast<size_t>(part)]; }

  MemoryBudget budget_{BudgetOf(16 << 20)};
  Origin origin_;
  Copy copy_{origin_, budget_};
};

TEST_F(PartSessionTest, AChangeCostsTheSameInAnyServiceAlsoThroughARelay) {
  origin_.Fill("spread", 300);
  origin_.Fill("packed", 300, true);
  Copy behind(copy_, budget_);
  for (Copy* const each : {&copy_, &behind}) {
    each->Subscribe(Topic::Service("spread"));
    each->Subscribe(Topic::Service("packed"));
    EXPECT_GT(each->Settle().size(), 240'000u);
  }
  ASSERT_TRUE(origin_.Apply(Instance("spread7", "spread7", "spread", "news")));
  ASSERT_TRUE(origin_.Apply(Instance("one", "packed7", "packed", "news")));
  origin_.Publish();
  for (Copy* const each : {&copy_, &behind}) {
    EXPECT_LT(each->Settle().size(), 400u);
    EXPECT_EQ(each->snapshot->FindNode("one")->FindCheck("check-packed7")->get()->output.get(),
              "news");
    EXPECT_EQ(each->InstancesOf("spread"), 300u);
  }
}

TEST_F(PartSessionTest, AFirstLookupPassesALargeService) {
  origin_.Fill("large", 1200);
  origin_.Fill("small", 1);
  copy_.Subscribe(Topic::Service("large"));
  while (copy_.Request() || copy_.Send()) {
  }
  EXPECT_EQ(copy_.responses.size(), PartSession::kPiecesInFlight - 1) << "the first has two pieces";
  copy_.Subscribe(Topic::Service("small"));
  while (copy_.Request() || copy_.Send()) {
  }
  while (copy_.Receive()) {
  }
  EXPECT_EQ(copy_.InstancesOf("small"), 1u);
  EXPECT_LT(copy_.InstancesOf("large"), 700u);
  copy_.Settle();
  EXPECT_EQ(copy_.InstancesOf("large"), 1200u);
}

TEST_F(PartSessionTest, AStalledReaderHoldsLittleAndCatchesUp) {
  copy_.Subscribe(Topic::Service("web"));
  copy_.Settle();
  for (int i = 0; i < 100; ++i) {
    ASSERT_TRUE(origin_.Apply(Instance("a", "flapping", "web", absl::StrCat(i))));
    origin_.Publish();
  }
  EXPECT_LT(copy_.Settle().size(), 200u) << "only the last state is sent";
  for (int i = 0; i < 2100; ++i) {
    const std::string id = absl::StrCat(std::string(200, 'x'), i);
    ASSERT_TRUE(origin_.Apply(Instance(id, id, "web")));
    if (i % 100 == 99) origin_.Publish();
    ASSERT_LE(Used(MemoryPart::kCaches), PartAudience::kKeyBytesMax);
  }
  EXPECT_EQ(Used(MemoryPart::kCaches), 0u) << "the keys were dropped at the limit";
  copy_.Settle();
  EXPECT_EQ(copy_.InstancesOf("web"), 2101u);
  EXPECT_EQ(Used(MemoryPart::kCaches), 0u);
}

TEST_F(PartSessionTest, WhileLargeWorkHasAllItsRoomOneNameCanReplaceAnother) {
  origin_.Fill("large", 600);
  MemoryShare work("other", budget_);
  work.ForceResize(10 << 20);
  for (int i = 0; i < 300; ++i) copy_.Subscribe(Topic::Service(absl::StrCat("name-", i)));
  copy_.Settle();
  ASSERT_FALSE(copy_.ends.empty());
  EXPECT_GT(copy_.ends.front().id(), 100u);
  EXPECT_EQ(copy_.ends.front().status().code(),
            static_cast<int>(absl::StatusCode::kResourceExhausted));
  EXPECT_LE(Used(MemoryPart::kReserve), kSmallShareBytes);
  copy_.Evict(1);
  copy_.Subscribe(Topic::Service("large"));
  copy_.Settle();
  EXPECT_EQ(copy_.InstancesOf("large"), 600u);
  work.ForceResize(0);
  copy_.ends.clear();
  copy_.Reconnect();
  copy_.Settle();
  EXPECT_TRUE(copy_.ends.empty());
  EXPECT_LT(Used(MemoryPart::kLarge) + Used(MemoryPart::kReserve), 300u * 1000);
  copy_.session = nullptr;
  EXPECT_EQ(Used(MemoryPart::kLarge) + Used(MemoryPart::kReserve), 0u);
}

TEST_F(PartSessionTest, AViewerLearnsNothingOfWhatItMayNotRead) {
  origin_.rights = AllBut(acl::Resource::kNode, "hidden");
  Copy viewer(origin_, budget_, {.viewer = "digest"});
  for (const Topic& topic : {Topic::Service("web"), Topic::Acl(), Topic::Queries()})
    viewer.Subscribe(topic);
  viewer.Settle();
  Command token, query;
  token.mutable_acl()->mutable_set_token()->set_create(true);
  token.mutable_acl()->mutable_set_token()->mutable_token()->set_accessor_id(NewUuid());
  token.mutable_acl()->mutable_set_token()->mutable_token()->set_secret("hidden-secret");
  query.mutable_set_prepared_query()->set_create(true);
  query.mutable_set_prepared_query()->mutable_query()->set_id("id");
  query.mutable_set_prepared_query()->mutable_query()->set_token("hidden-secret");
  query.mutable_set_prepared_query()->mutable_query()->mutable_service()->set_service("web");
  for (const Command& command :
       {token, query, Instance("shown", "a", "web"), Instance("hidden", "b", "web"),
        Instance("hidden", "c", "web"), Instance("hidden", "c", "db")}) {
    ASSERT_TRUE(origin_.Apply(command));
    origin_.Publish();
    EXPECT_THAT(viewer.Settle(), testing::Not(testing::HasSubstr("hidden")));
  }
  EXPECT_EQ(viewer.InstancesOf("web"), 1u);
  EXPECT_EQ(viewer.snapshot->query_count(), 1u);
  EXPECT_EQ(viewer.snapshot->acl().token_count(), 0u);
  origin_.rights = AllBut(acl::Resource::kNode, "shown");
  origin_.feed->UpdateViewers();
  origin_.feed->Wake();
  viewer.Settle();
  EXPECT_EQ(viewer.snapshot->FindNode("shown"), nullptr);
  EXPECT_EQ(viewer.InstancesOf("web"), 1u);
  copy_.Subscribe(Topic::Acl());
  EXPECT_THAT(copy_.Settle(), testing::Not(testing::HasSubstr("hidden")));
  EXPECT_NE(copy_.snapshot->acl().FindTokenByDigest(acl::DigestOf("hidden-secret")), nullptr);
  copy_.Subscribe(Topic::Queries());
  EXPECT_THAT(copy_.Settle(), testing::AllOf(testing::Not(testing::HasSubstr("hidden")),
                                             testing::HasSubstr(acl::DigestOf("hidden-secret"))));
}

TEST_F(PartSessionTest, StalenessIsReportedAndANeighborsDataAreNotPassedOn) {
  origin_.Fill("web", 1);
  Copy neighbor(origin_, budget_, {.only_direct = true});
  neighbor.Subscribe(Topic::Service("web"));
  neighbor.Settle();
  const auto set = [&](const PartFeed::Standing& standing) {
    origin_.feed->SetStanding(standing);
    origin_.feed->Wake();
    neighbor.Settle();
  };
  set({.is_there = true, .stale_since_ms = 300});
  EXPECT_TRUE(neighbor.last_update.stale());
  EXPECT_EQ(neighbor.last_update.age_ms(), 700);
  set({.is_there = true});
  EXPECT_FALSE(neighbor.last_update.stale());
  set({.is_there = true, .is_direct = false});
  EXPECT_TRUE(neighbor.last_update.stale());
  origin_.Fill("web", 2);
  EXPECT_EQ(neighbor.Settle(), "");
  set({.is_there = true});
  EXPECT_FALSE(neighbor.last_update.stale());
  EXPECT_EQ(neighbor.InstancesOf("web"), 2u);
}

// Few names, so that changes collide. Many commands are invalid, and have no effect.
Command RandomCommand(Random& random) {
  const auto any = [&random](const char* prefix, uint32_t count) {
    return absl::StrCat(prefix, random.Below(count));
  };
  const std::string node =
      any(random.Below(20) == 0 ? "N" : "n", 4) + (random.Below(4) == 0 ? ".x" : "");
  const std::string uuid =
      absl::StrFormat("11111111-2222-4333-8444-55555555555%d", random.Below(5));
  const std::string text(random.Below(3000), 'x');
  const bool create = random.Below(2) == 0;
  Command command;
  switch (random.Below(22)) {
    case 0:
    case 1:
    case 2:
      command.mutable_deregister()->set_node(node);
      if (random.Below(4) > 0) command.mutable_deregister()->set_service_id(any("id", 6));
      break;
    case 3:
      command.mutable_deregister()->set_node(node);
      command.mutable_deregister()->set_check_id(any("check-id", 6));
      break;
    case 4:
    case 5: {
      command.mutable_set_prepared_query()->set_create(create);
      catalog::v1::PreparedQuery& query = *command.mutable_set_prepared_query()->mutable_query();
      query.set_id(uuid);
      query.set_name(any("query", 6));
      query.mutable_service()->set_service(any("s", 3));
      for (size_t i = 0; i < text.size() / 100; ++i)
        query.mutable_service()->add_tags(std::string(200, 't'));
      break;
    }
    case 6:
      if (create) command.mutable_delete_prepared_query()->set_id(uuid);
      if (!create) command.mutable_acl()->mutable_delete_token()->set_id(uuid);
      break;
    case 7:
      if (create) command.mutable_set_ingress_gateway()->set_name(any("gate", 3));
      if (!create) command.mutable_delete_ingress_gateway()->set_name(any("gate", 3));
      break;
    case 20:
      if (create) {
        auto& resolver = *command.mutable_set_entry()->mutable_resolver();
        resolver.set_name(any("s", 3));
        resolver.mutable_redirect()->set_service(any("s", 4));
      } else {
        auto& splitter = *command.mutable_set_entry()->mutable_splitter();
        splitter.set_name(any("s", 3));
        splitter.add_splits()->set_weight(registry::kSplitWeightSum);
        splitter.mutable_splits(0)->set_service(any("s", 4));
      }
      break;
    case 21:
      command = registry::EntryCommand({registry::kSteeringKinds[create], any("s", 3)});
      break;
    case 8: {
      command.mutable_acl()->mutable_set_token()->set_create(create);
      acl::v1::Token& token = *command.mutable_acl()->mutable_set_token()->mutable_token();
      token.set_accessor_id(uuid);
      token.set_secret("secret-" + uuid);
      token.set_description(any("", 100));
      break;
    }
    case 9: {
      command.mutable_acl()->mutable_set_policy()->set_create(create);
      acl::v1::Policy& policy = *command.mutable_acl()->mutable_set_policy()->mutable_policy();
      policy.set_id(uuid);
      policy.set_name(any("policy", 6));
      policy.set_text(text + text);
      if (random.Below(4) == 0) command.mutable_acl()->mutable_delete_policy()->set_id(uuid);
      break;
    }
    default: {
      command = Instance(node, any("id", 6), any("s", 3), text);
      catalog::v1::Register& change = *command.mutable_register_();
      if (random.Below(8) == 0) change.mutable_node()->set_address(any("10.0.0.", 9));
      if (random.Below(8) == 0) change.mutable_checks(0)->set_id(any("check-id", 6));
      if (random.Below(8) == 0) change.mutable_checks(0)->clear_service_id();
      change.mutable_services(0)->set_connect_native(create);
      if (random.Below(8) > 0) break;
      change.mutable_services(0)->set_kind("connect-proxy");
      change.mutable_services(0)->set_proxy_destination(any("s", 3));
    }
  }
  return command;
}

std::string PartAsSeen(const registry::Snapshot& snapshot, const Topic& topic,
                       const acl::Authorizer* rights) {
  if (rights == nullptr) return WholePart(snapshot, topic).SerializeAsString();
  catalog::v1::ImageChunk chunk;
  registry::PartWriter writer(
      snapshot, topic, chunk, [rights](std::string_view node, std::string_view service) {
        return (node.empty() || rights->May(acl::Resource::kNode, acl::Level::kRead, node)) &&
               (service.empty() ||
                rights->May(acl::Resource::kService, acl::Level::kRead, service));
      });
  ForEachNodeKey(snapshot, topic, {}, [&writer](const registry::PartKey& key) {
    writer.Add(key);
    return true;
  });
  return chunk.SerializeAsString();
}

// `--gtest_random_seed=N` selects other seeds.
TEST(PartSimulation, EveryCopyConvergesDespiteLostConnectionsAndEvictions) {
  constexpr uint64_t kRuns = 12;
  const uint64_t first = kRuns * static_cast<uint64_t>(GTEST_FLAG_GET(random_seed));
  const std::vector<Topic> topics = {
      Topic::Service("s0"),   Topic::Service("s1"), Topic::Service("s2"), Topic::Connect("s0"),
      Topic::WholeNode("n0"), Topic::Node("n1"),    Topic::Node("x"),     Topic::Queries(),
      Topic::Entries(),       Topic::Acl()};
  for (uint64_t seed = first; seed < first + kRuns; ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    Random random(seed);
    // Each call has a budget with room for its subscriptions only, so pieces are small.
    std::deque<MemoryBudget> budgets;
    for (int i = 0; i < 3; ++i) budgets.emplace_back(BudgetOf(300 << 10));
    Origin origin;
    Copy relay(origin, budgets[0]), relayed(relay, budgets[1]);
    Copy viewer(origin, budgets[2], {.viewer = "digest"});
    const std::vector<Copy*> copies = {&relay, &relayed, &viewer};
    std::deque<MemoryShare> fillers;
    for (Copy* const copy : copies) {
      for (const Topic& topic : topics) {
        if (copy != &viewer || HasNodes(topic)) copy->Subscribe(topic);
      }
      fillers.emplace_back("other", copy->budget).ForceResize(200 << 10);
      fillers.emplace_back(MemoryShare::Cache{"other"}, copy->budget).ForceResize(40 << 10);
    }
    for (int round = 0; round < 3; ++round) {
      for (int step = 0; step < 300; ++step) {
        Copy& copy = *copies[random.Below(3)];
        const uint32_t event = random.Below(100);
        if (event < 25) {
          for (uint32_t i = random.Below(4); i < 4; ++i) origin.Apply(RandomCommand(random));
          origin.Publish();
        } else if (event < 50) {
          for (uint32_t i = random.Below(8); i < 8; ++i) copy.Request();
        } else if (event < 70) {
          copy.Send();
        } else if (event < 94) {
          copy.Receive();
        } else if (event < 96) {
          copy.Reconnect();
        } else if (event < 99) {
          const auto [id, topic] = *std::next(
              copy.topics.begin(), random.Below(static_cast<uint32_t>(copy.topics.size())));
          copy.Evict(id);
          copy.Subscribe(topic);
        } else {
          origin.rights = random.Below(2) == 0 ? AllBut(acl::Resource::kNode, "n0")
                                               : AllBut(acl::Resource::kService, "s1");
          origin.feed->UpdateViewers();
          origin.feed->Wake();
        }
      }
      for (Copy* const copy : copies) {
        copy->Settle();
        ASSERT_TRUE(copy->ends.empty());
        for (const auto& [id, topic] : copy->topics) {
          const bool is_viewer = copy == &viewer;
          // A viewer is not told of a node below the name if the first one is hidden.
          if (is_viewer && topic == Topic::Node("x")) continue;
          ASSERT_TRUE(
              PartAsSeen(*copy->snapshot, topic, nullptr) ==
              PartAsSeen(*origin.snapshot, topic, is_viewer ? origin.rights.get() : nullptr))
              << topic.text() << " in round " << round << (is_viewer ? " for the viewer" : "");
        }
      }
    }
    while (!relay.topics.empty()) relay.Evict(relay.topics.begin()->first);
    EXPECT_EQ(relay.snapshot->node_count() + relay.snapshot->query_count(), 0u);
    EXPECT_EQ(relay.catalog.bytes(), 0u);
  }
}

}  // namespace parts_test
}  // namespace
}  // namespace pharos::cluster
