// Answers for services whose records are trees.
#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/strings/str_format.h"
#include "acl/sees.h"
#include "base/testing/manual_clock.h"
#include "dns/answer/choice/prepared_choice.h"
#include "dns/answer/instance_choice.h"
#include "dns/testing/answer_test_world.h"
#include "registry/records/records.h"
#include "registry/testing/random_change.h"

namespace pharos::dns {
namespace {

using registry::Instance;

class LargeServiceTest : public AnswerTest {
 protected:
  LargeServiceTest() {
    scratch_.prepared_choices = &cache_;
    Change(700, 0);
  }
  // Only the newest snapshot is kept, as in the agent.
  void Change(int count, uint32_t removals) {
    for (int i = 0; i < count; ++i) Load(registry::RandomChange("big", 500, removals, random_));
    snapshots_.erase(snapshots_.begin(), snapshots_.end() - 1);
  }
  const registry::Snapshot& snapshot() const { return *snapshots_.back(); }
  const registry::ServiceEntry& service() const { return *snapshot().FindService("big"); }
  AnswerContext Context() {
    return {.config = config_,
            .snapshot = snapshot(),
            .transport = Transport::kTcp,
            .random = random_,
            .scratch = scratch_,
            .external = external_,
            .clock = &clock_};
  }
  // The healthy instances, in the order of an answer.
  std::vector<const Instance*> Pick(size_t count, const registry::Node* nearest = nullptr) {
    const Candidates candidates{registry::InstanceList(service().instances), &service().all,
                                registry::Include::kHealthy, 0, nearest};
    const registry::Selection& everyone = service().all.everyone;
    std::vector<const Instance*> picked;
    for (const uint32_t position : PickInstances(Context(), candidates, everyone, count)) {
      picked.push_back(&candidates.At(everyone, position));
      EXPECT_NE(picked.back()->health, registry::Health::kCritical);
    }
    EXPECT_EQ(std::set(picked.begin(), picked.end()).size(), count);
    return picked;
  }
  std::set<std::string> Addresses(const std::string& name, const acl::Authorizer* viewer) {
    const std::vector<uint8_t> request = MakeQuery(name, RrType::kA);
    EXPECT_EQ(ParseQuery(request, query_), ParseResult::kQuery);
    AnswerContext context = Context();
    context.viewer = viewer;
    const size_t size = Answer(query_, context, reply_).reply_octets;
    std::set<std::string> addresses;
    const Judged judged = Judge(Octets(reply_).first(size)).value();
    for (const std::string& record : judged.answer) {
      EXPECT_TRUE(addresses.insert(record.substr(record.rfind(' ') + 1)).second);
    }
    return addresses;
  }
  template <typename Filter>
  std::set<std::string> AddressesWhere(const acl::Authorizer* viewer, Filter filter) const {
    std::set<std::string> addresses;
    for (const auto& instance : service().instances) {
      if (instance->dns.for_a != registry::AddressKind::kV4 || !filter(*instance)) continue;
      if (viewer != nullptr && !acl::Sees(*viewer, *instance)) continue;
      addresses.insert(IpAddress::V4(instance->dns.v4).ToString());
    }
    return addresses;
  }

  ManualClock clock_;
  Counter bytes_;
  PreparedChoiceCache cache_{bytes_};
};

TEST_F(LargeServiceTest, QueriesAndTokensSeeWhatAScanSeesAfterEveryChange) {
  std::string ignored;
  for (int i = 0; i < 500; ++i) ignored += absl::StrFormat(R"( ignore_check_ids: "disk-%d")", i);
  const std::map<std::string, std::string> filters = {{"plain", ""},
                                                      {"one", R"(tags: "T1")"},
                                                      {"not", R"(tags: "!t1" only_passing: true)"},
                                                      {"ignoring", ignored}};
  for (const auto& [name, filter] : filters) {
    LoadText(absl::StrFormat(R"(commands { set_prepared_query { create: true
        query { id: "id-%s" name: "%s" service { service: "big" %s } } } })",
                             name, name, filter));
  }
  const acl::Authorizer narrow({{acl::Resource::kService, true, "", acl::Level::kRead},
                                {acl::Resource::kNode, true, "node-1", acl::Level::kRead}},
                               acl::Authorizer::Otherwise::kDeny, "");
  for (int round = 0; round < 30; ++round) {
    // Now and then more than the service keeps steps for.
    Change(round % 10 == 9 ? 100 : 1 + round % 4, 30);
    for (const acl::Authorizer* viewer : {static_cast<const acl::Authorizer*>(nullptr), &narrow}) {
      for (const auto& named : filters) {
        const auto& selection = snapshot().FindQueryByName(named.first)->definition.service();
        const auto is_selected = [&](const Instance& each) {
          return registry::IsSelected(snapshot(), each, selection);
        };
        ASSERT_EQ(Addresses(named.first + ".query.consul.", viewer),
                  AddressesWhere(viewer, is_selected))
            << named.first << " in round " << round;
      }
      const auto has_tag = [](const Instance& each) {
        return each.health != registry::Health::kCritical && registry::HasTag(*each.service, "t2");
      };
      ASSERT_EQ(Addresses("t2.big.service.consul.", viewer), AddressesWhere(viewer, has_tag));
    }
  }
}

TEST_F(LargeServiceTest, ASubsetIsFilteredOnlyWhereTheServiceChanged) {
  Counter bytes;
  SubsetCache cache(bytes, 100'000);
  size_t filtered = 0;
  const auto filter = [&filtered](const Instance&) { return ++filtered > 0; };
  cache.Find("a", service(), filter);
  EXPECT_EQ(std::exchange(filtered, 0), service().instances.size());
  LoadText(R"(commands { register { node { name: "new" address: "10.9.0.1" }
                                    services { name: "big" } } })");
  EXPECT_EQ(cache.Find("a", service(), filter)->records.everyone.size(),
            service().instances.size());
  EXPECT_EQ(filtered, 1U);
  for (const char* key : {"b", "c", "d", "e"}) {
    cache.Find(key, service(), filter);
    EXPECT_LE(bytes.value(), 100'000U);
  }
}

TEST_F(LargeServiceTest, TheFirstRecordIsDrawnByWeight) {
  std::map<uint16_t, double> weights, drawn;
  double total = 0;
  for (const auto& instance : service().instances) {
    if (instance->health == registry::Health::kCritical) continue;
    weights[instance->srv_weight] += instance->srv_weight;
    total += instance->srv_weight;
  }
  for (int i = 0; i < 4000; ++i) ++drawn[Pick(3).front()->srv_weight];
  for (const auto& [weight, sum] : weights) EXPECT_NEAR(drawn[weight] / 4000, sum / total, 0.03);
}

TEST_F(LargeServiceTest, TheZoneComesFirstAndThenTheRegion) {
  config_.locality = LocalityPreference::kPrefer;
  const auto rank_of = [this](const Instance* instance) {
    const registry::LocalityView at = registry::LocalityOf(*instance);
    return at.region != config_.region ? 2 : at.zone != config_.zone_in_region ? 1 : 0;
  };
  for (const char* region : {"north", "south", "nowhere"}) {
    for (const char* zone : {"z0", "z1", "z2", "z7"}) {
      config_.region = region;
      config_.zone_in_region = zone;
      const std::vector<const Instance*> all = Pick(service().all.everyone.healthy_count());
      EXPECT_TRUE(std::ranges::is_sorted(all, {}, rank_of)) << region << " " << zone;
      const std::vector<const Instance*> few = Pick(10);
      EXPECT_TRUE(std::ranges::equal(few, std::span(all).first(10), {}, rank_of, rank_of));
    }
  }
}

TEST_F(LargeServiceTest, NearestInstancesComeFirstAndAreSortedOnlyNowAndThen) {
  int sorted = 0;
  const auto distance_of = [](const registry::Node& node) {
    return absl::Seconds(node.dns.v4[3] / 4);
  };
  config_.round_trips = [&](const std::string&) -> RoundTrips { return ++sorted, distance_of; };
  const registry::Node* const nearest = snapshot().FindNode("node-0")->node.get();
  const std::vector<const Instance*> all = Pick(service().all.everyone.healthy_count(), nearest);
  EXPECT_EQ(all.front()->node.get(), nearest);
  EXPECT_TRUE(
      std::ranges::is_sorted(all, {}, [&](auto* each) { return distance_of(*each->node); }));
  std::set<const Instance*> first;
  for (int i = 0; i < 20; ++i) first.insert(Pick(3, nearest).front());
  EXPECT_GT(first.size(), 1U) << "those that are equally near take turns";
  EXPECT_EQ(sorted, 1);
  clock_.Advance(2 * NearOrderCache::kLifetime);
  Pick(3, nearest);
  EXPECT_EQ(sorted, 2);
}

TEST_F(LargeServiceTest, NamesAboveDottedTagsExist) {
  EXPECT_EQ(Ask("own.big.service.consul.", RrType::kA).Status(),
            Ask("big.service.consul.", RrType::kMx).Status());
  EXPECT_EQ(Ask("wn.big.service.consul.", RrType::kA).Status(),
            Ask("missing.service.consul.", RrType::kA).Status());
}

}  // namespace
}  // namespace pharos::dns
