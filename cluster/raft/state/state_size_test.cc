#include "cluster/raft/state/state_size.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <set>

#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/time/clock.h"
#include "cluster/follow/image_messages.h"
#include "cluster/raft/state/restore_size.h"
#include "cluster/raft/state_limit.h"
#include "kv/timers.h"
#include "registry/testing/random_change.h"

namespace pharos::cluster {
namespace {

int64_t AllocatedBytes() {
  const struct mallinfo2 info = mallinfo2();
  return static_cast<int64_t>(info.uordblks + info.hblkhd);
}

// `$m` stands for the number of each repetition.
std::string Repeated(int count, const std::string& text) {
  std::string all;
  for (int i = 0; i < count; ++i) all += absl::StrReplaceAll(text, {{"$m", std::to_string(i)}});
  return all;
}

// A state machine with the leader's timers.
class MeasuredState {
 public:
  // `$n` stands for the entry's number, `$id` for a UUID and `$ip` for an address of its own.
  void Fill(int count, const std::string& text) {
    for (int n = 0; n < count; ++n) {
      log::v1::Entry entry;
      ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(
          absl::StrReplaceAll(text,
                              {{"$n", std::to_string(n)},
                               {"$id", absl::StrFormat("%08d-0000-0000-0000-000000000000", n + 1)},
                               {"$ip", absl::StrFormat("10.0.%d.%d", n / 200, n % 200 + 1)}}),
          &entry));
      KeyEffects effects;
      const auto outcomes = machine.Apply(++index_, entry, effects);
      for (const absl::Status& outcome : outcomes.value()) ASSERT_TRUE(outcome.ok()) << outcome;
      for (const auto& result : effects.results) ASSERT_TRUE(result.errors().empty());
      timers_.Follow(machine.TakeTimerEvents(), MonotonicTime());
      if (n == count / 2 || n == count * 9 / 10) Settle();
    }
    Settle();
  }
  // Returns the estimate.
  int64_t Settle() {
    machine.Publish();
    machine.PublishKeys();
    limit.Measure(index_, index_);
    while (machine.published().retired_count() + machine.published_keys().retired_count() > 0) {
      const_cast<Published<registry::Snapshot>&>(machine.published()).Reclaim();
      machine.FreeKeyGarbage();
      absl::SleepFor(absl::Milliseconds(1));
    }
    return static_cast<int64_t>(limit.bytes());
  }
  std::string Image() { return ReadAll(machine.TakeImage(1, 1)).value(); }

  StateMachine machine{"dc1"};
  StateLimit limit{machine};

 private:
  kv::Timers timers_{kv::Store(), MonotonicTime()};
  uint64_t index_ = 1;
};

std::string OnNode(const std::string& records, const std::string& node = "address: '$ip'") {
  return "commands { register { node { name: 'host$n' " + node + " } " + records + " } }";
}
std::string AclChange(const std::string& change) { return "commands { acl { " + change + " } }"; }
std::string KeyChange(const std::string& operation) {
  return "requests { transaction { operations { " + operation + " } } }";
}
std::string Template(const std::string& regexp) {
  return "commands { set_prepared_query { create: true query { id: '$id' name: 'q$n-' "
         "service { service: 'web' } template { type: 'name_prefix_match' regexp: '" +
         regexp + "' } } } }";
}

TEST(StateSize, IsCloseToTheMemoryOfEveryKindOfRecord) {
  {
    const int64_t before = AllocatedBytes();
    const std::string probe(100'000, 'x');
    if (AllocatedBytes() - before < std::ssize(probe))
      GTEST_SKIP() << "a sanitizer has replaced the allocator";
  }
  const std::string session_node =
      "commands { register { node { name: 'n' address: '10.9.9.9' } "
      "checks { id: 'serfHealth' status: HEALTH_STATUS_PASSING } } }";
  const std::string session =
      "requests { create_session { id: '$id' node: 'n' name: 'lock' "
      "node_checks: 'serfHealth' ttl: '10s' ttl_ms: 10000 } }";
  const std::string long_tag = "tags: 'traefik.http.routers.preview-$n-$m.tls=true' ";
  const struct {
    const char* kind;
    int count;
    std::string entry, first = {};
  } kRows[] = {
      {"nodes", 500, OnNode("")},
      {"nodes with metadata", 200,
       OnNode("", "id: '$id' address: '$ip' tagged_addresses { key: 'lan' value: '$ip' } " +
                      Repeated(8, "meta { key: 'key$m' value: 'a value of some length $n' }"))},
      {"nodes with IPv6 addresses", 500, OnNode("", "address: '2001:db8:$n::1'")},
      {"services of one instance", 100,
       OnNode(Repeated(5, "services { name: 's$n-$m' port: 80 }"))},
      {"small services", 50, OnNode(Repeated(10, "services { name: 's$m' id: '$id$m' }"))},
      {"a large service", 500, OnNode("services { name: 'web' address: '$ip' port: 80 }")},
      {"host names", 100,
       OnNode(Repeated(5, "services { name: 's$m' }"), "address: 'host$n.example.com'")},
      {"common tags", 200, OnNode("services { name: 's$n' " + Repeated(10, "tags: 't$m' ") + "}")},
      {"own tags", 100, OnNode("services { name: 's$n' " + Repeated(10, long_tag) + "}")},
      {"own tags in a small service", 60,
       OnNode("services { name: 'web' " + Repeated(20, "tags: 't$n-$m' ") + "}")},
      {"own tags in a large service", 200,
       OnNode("services { name: 'web' " + Repeated(3, long_tag) + "}")},
      {"common tags in a large service", 300,
       OnNode("services { name: 'web' " + Repeated(10, "tags: 't$m' ") + "}")},
      {"service metadata", 200,
       OnNode("services { name: 'web' " + Repeated(10, "meta { key: 'k$m' value: '$id' }") + "}")},
      {"proxies", 200,
       OnNode("services { name: 'p$n' kind: 'connect-proxy' proxy_destination: 's$n' port: 1 tags: "
              "'v1' "
              "tagged_addresses { key: 'wan' value { address: '$ip' } } }")},
      {"checks", 100,
       OnNode("services { name: 'web' }" +
              Repeated(5,
                       "checks { id: 'c$m' name: 'c' service_id: 'web' output: '$id' "
                       "interval: '10s' timeout: '1s' }"))},
      {"policies", 50,
       AclChange("set_policy { create: true policy { id: '$id' name: 'p$n' text: '" +
                 Repeated(20, "key_prefix app$m/ { policy = write } ") + "' " +
                 Repeated(20, "rules { resource: 'key' name: 'app$m/' level: 'write' }") + "} }")},
      {"roles", 200,
       AclChange("set_role { create: true role { id: '$id' name: 'r$n' grants { " +
                 Repeated(5, "service_identities { service: 's$m' }") + "} } }")},
      {"tokens", 300,
       AclChange("set_token { create: true token { accessor_id: '$id' secret: 's$id' grants { "
                 "policies: 'name:global-management' node_identities { node: 'n' datacenter: 'dc1' "
                 "} } } }")},
      {"auth methods", 300,
       AclChange("set_auth_method { name: 'm$n' type: 'jwt' config: '$id$id' }")},
      {"binding rules", 400,
       AclChange("set_binding_rule { create: true rule { id: '$id' auth_method: 'm' bind_type: "
                 "'service' bind_name: 'web' } }"),
       AclChange("set_auth_method { name: 'm' type: 'jwt' }")},
      {"queries", 200,
       "commands { set_prepared_query { create: true query { id: '$id' name: 'q$n' service { "
       "service: 'web' tags: 'v1' node_meta { key: 'k' value: 'v' } failover { nearest_n: 1 } } } "
       "} }"},
      {"templates", 100, Template("^q[0-9]+-([^-]+)-?(.*)$")},
      {"templates with repetitions", 20, Template("([a-z0-9]{1,63})-(.{0,40})x")},
      {"templates with classes", 20, Template("(\\\\pL+)-(.*)$")},
      {"gateways", 50,
       "commands { set_ingress_gateway { name: 'g$n' listeners { port: 80 protocol: 'http' " +
           Repeated(10, "services { name: 's$n-$m' hosts: 's$n-$m.example.com' }") + "} } }"},
      {"resolvers", 200,
       "commands { set_entry { resolver { name: 'r$n' default_subset: 'v1' subsets { key: 'v1' "
       "value { filter: 'Service.Meta.version == 1' } } subsets { key: 'v2' value { filter: "
       "'canary in Service.Tags and Node.Node matches a$n' } } failover { key: '*' value { "
       "service: 'standby$n' datacenters: 'dc2' } } } } }"},
      {"splitters", 200,
       "commands { set_entry { splitter { name: 's$n' splits { weight: 9000 } splits { weight: "
       "1000 service: 'canary$n' } } } }"},
      {"keys", 2000, KeyChange("verb: VERB_SET key: 'app/$n' value: '$id'")},
      {"tombstones", 2000,
       KeyChange("verb: VERB_SET key: '$id' } operations { verb: VERB_DELETE key: '$id'")},
      {"sessions", 500, session, session_node},
      {"locks", 500, session + KeyChange("verb: VERB_LOCK key: 'locks/$n' session: '$id'"),
       session_node},
  };
  for (const auto& row : kRows) {
    {
      // Pools and other memory that all states share grow here, and are not measured.
      MeasuredState warm;
      warm.Fill(1, row.first);
      warm.Fill(row.count, row.entry);
    }
    MeasuredState state;
    state.Fill(1, row.first);
    const int64_t empty = state.Settle(), before = AllocatedBytes();
    state.Fill(row.count, row.entry);
    {
      const Published<registry::Snapshot>::ReadGuard catalog(state.machine.published());
      catalog->ForEachQuery([&](const registry::PreparedQuery& query) {
        for (const char* const suffix :
             {"web-1x", "a-b-c", "0123456789-abcdefghijklmnopqrstuvwxyz"})
          registry::ResolveQuery(*catalog, query.definition.name() + suffix).IgnoreError();
      });
    }
    const auto estimate = static_cast<double>(state.Settle() - empty);
    const double ratio = static_cast<double>(AllocatedBytes() - before) / estimate;
    RecordProperty(absl::StrReplaceAll(row.kind, {{" ", "_"}}), absl::StrFormat("%.2f", ratio));
    EXPECT_LT(ratio, 1.15) << row.kind << " take more memory than their estimate";
    EXPECT_GT(ratio, 0.7) << row.kind << " take far less memory than their estimate";
  }
}

TEST(StateSize, DoesNotDependOnTheHistoryOfChanges) {
  Random random(1);
  registry::Catalog catalog("dc1");
  registry::CatalogSize size;
  for (uint64_t index = 2; index < 600; ++index) {
    catalog.Apply(index, registry::RandomChange("web", 150, 0, random)).IgnoreError();
    const auto snapshot = catalog.MakeSnapshot();
    const uint64_t bytes = size.Update(*snapshot);
    if (index % 50 == 0) {
      ASSERT_EQ(bytes, registry::CatalogSize().Update(*snapshot)) << index;
    }
  }
  EXPECT_EQ(size.Update(registry::Snapshot()), 0U);
}

TEST(RestoreSize, CountsBothCatalogsButOnlyTheLargerStoreOfKeys) {
  MeasuredState source;
  source.Fill(300, OnNode("services { name: 's$n' tags: 't$n-" + std::string(500, 'x') + "' }"));
  source.Fill(10, KeyChange("verb: VERB_SET key: '$n' value: '" + std::string(50'000, 'v') + "'"));
  const std::string image = source.Image();
  const RestoreRoom live = source.limit.restore_room();
  const uint64_t catalog = live.catalog_bytes, keys = live.key_bytes;
  const struct {
    const char* shows;
    RestoreRoom room;
    bool fits;
  } kRows[] = {
      {"an empty server", {0, 0, catalog + keys}, true},
      {"a smaller one", {0, 0, catalog + keys - 1}, false},
      {"one that cannot hold the catalog", {0, 0, catalog / 4}, false},
      {"its source", {catalog, keys, 2 * catalog + keys}, true},
      {"its source, without room for two catalogs", {catalog, keys, catalog * 3 / 2 + keys}, false},
      {"a far larger state that exceeds the room", {100 * catalog, keys, 64 * catalog}, true},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(CheckRestoreFits(SourceOf(image), row.room).code(),
              row.fits ? absl::StatusCode::kOk : absl::StatusCode::kResourceExhausted)
        << row.shows;
  }
  EXPECT_THAT(std::string(CheckRestoreFits(SourceOf(image), {0, 0, catalog}).message()),
              testing::HasSubstr(absl::StrFormat(
                  "needs about %d bytes of memory, and the smallest server has room for %d",
                  catalog + keys, catalog)));
}

// All that an image holds, in no order that depends on the history.
std::multiset<std::string> ImageRecords(const StateMachine& machine) {
  std::multiset<std::string> records;
  registry::WriteImage(*Published<registry::Snapshot>::ReadGuard(machine.published()),
                       [&records](const std::string& bytes) {
                         catalog::v1::ImageChunk chunk;
                         EXPECT_TRUE(chunk.ParseFromString(bytes));
                         for (const auto& record : chunk.records())
                           records.insert(record.DebugString());
                       });
  return records;
}

TEST(IncomingImage, GivesTheSameCatalogWhateverItReplaces) {
  Random random(1);
  StateMachine sources[2] = {StateMachine("dc1"), StateMachine("dc1")};
  StateMachine follower("dc1");
  for (int round = 0; round < 16; ++round) {
    StateMachine& source = sources[random.Below(4) / 3];
    for (uint64_t count = random.Below(60); count > 0; --count) {
      log::v1::Entry entry;
      *entry.add_commands() = registry::RandomChange(
          random.Below(4) > 0 ? "web" : "s" + std::to_string(random.Below(9)), 150, 0, random);
      ASSERT_TRUE(source.Apply(source.last_index() + 1, entry).ok());
    }
    source.Publish();
    ASSERT_TRUE(follower.Restore(AsOctets(ReadAll(source.TakeImage(1, 1)).value())).ok());
    follower.Publish();
    ASSERT_EQ(ImageRecords(follower), ImageRecords(source)) << round;
    const Published<registry::Snapshot>::ReadGuard got(follower.published()),
        want(source.published());
    EXPECT_EQ(got->instance_counts(), want->instance_counts()) << round;
    EXPECT_EQ(got->check_counts(), want->check_counts()) << round;
  }
}

TEST(IncomingImage, SharesWhatIsUnchanged) {
  MeasuredState source, follower;
  source.Fill(2, OnNode("services { name: 's$n' } checks { id: 'c' }"));
  source.Fill(1, Template("^q"));
  source.Fill(1, AclChange("set_token { create: true token { accessor_id: 'a' secret: 's' } }"));
  ASSERT_TRUE(follower.machine.Restore(AsOctets(source.Image())).ok());
  follower.Settle();
  using Catalog = Published<registry::Snapshot>;
  const registry::Snapshot before = *Catalog::ReadGuard(follower.machine.published());
  source.Fill(1, OnNode("services { name: 's0' port: 81 }"));
  ASSERT_TRUE(follower.machine.Restore(AsOctets(source.Image())).ok());
  EXPECT_THAT(follower.machine.Publish().service_names, testing::ElementsAre("s0"));
  const Catalog::ReadGuard after(follower.machine.published());
  EXPECT_EQ(after->FindService("s0")->instances[0]->service->port, 81);
  EXPECT_EQ(after->FindNode("host0")->checks[0], before.FindNode("host0")->checks[0]);
  EXPECT_EQ(after->FindNode("host1"), before.FindNode("host1"));
  EXPECT_EQ(after->FindService("s1"), before.FindService("s1"));
  EXPECT_EQ(after->FindQueryByName("q0-"), before.FindQueryByName("q0-"));
  EXPECT_EQ(after->acl().FindToken("a"), before.acl().FindToken("a"));
}

TEST(IncomingImage, ReadsALargeNodeInPieces) {
  MeasuredState source, follower;
  source.Fill(1, OnNode(Repeated(600, "services { name: 's$m' tags: '" + std::string(300, 't') +
                                          "' } checks { id: 'c$m' service_id: 's$m' }")));
  ASSERT_TRUE(follower.machine.Restore(AsOctets(source.Image())).ok());
  EXPECT_EQ(follower.Settle(), source.Settle());
  EXPECT_EQ(follower.machine.Checksum(), source.machine.Checksum());
  EXPECT_EQ(ImageRecords(follower.machine), ImageRecords(source.machine));
  const uint64_t bytes = source.limit.bytes();
  EXPECT_TRUE(CheckRestoreFits(SourceOf(source.Image()), {0, 0, bytes * 21 / 20}).ok());
  EXPECT_FALSE(CheckRestoreFits(SourceOf(source.Image()), {0, 0, bytes * 19 / 20}).ok());
}

TEST(StreamedImage, HoldsOnlyAFewPartsWithoutRoomInTheBudget) {
  MemoryBudget budget({.left_bytes = [] { return uint64_t{1} << 20; }});
  StreamedImage image(std::make_shared<const Blob>(std::string(size_t{14} << 20, 'x')), budget);
  std::vector<SharedOctets> held;
  while (SharedOctets part = image.Message(held.size()).value()) held.push_back(std::move(part));
  EXPECT_EQ(held.size(), 12U);
  held.pop_back();
  EXPECT_NE(image.Message(13).value(), nullptr);
}

}  // namespace
}  // namespace pharos::cluster
