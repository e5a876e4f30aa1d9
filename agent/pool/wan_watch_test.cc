#include "agent/pool/wan_watch.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/sockets/ip_address.h"

namespace pharos::agent {
namespace {

using gossip::Member;
using gossip::MemberStatus;
using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

const MonotonicTime kStart = MonotonicTime() + absl::Seconds(1'000'000);

Member MakeServer(const std::string& id, const std::string& datacenter, const std::string& ip,
                  uint16_t port) {
  Member member;
  member.address = {*IpAddress::Parse(ip), port};
  member.tags = {{"role", "pharos"}, {"server", "1"},  {"id", id},
                 {"dc", datacenter}, {"port", "8300"}, {"wan_join_port", "8302"}};
  member.status = MemberStatus::kAlive;
  return member;
}

TEST(FindMissingInWan, NamesLivingServersOfTheDatacenterOnly) {
  Members lan = {{"one", MakeServer("1", "dc1", "10.0.0.1", 8301)},
                 {"two", MakeServer("2", "dc1", "10.0.0.2", 8301)},
                 {"dead", MakeServer("3", "dc1", "10.0.0.3", 8301)},
                 {"client", MakeServer("4", "dc1", "10.0.0.4", 8301)}};
  lan["dead"].status = MemberStatus::kFailed;
  lan["client"].tags.erase("server");
  Members wan = {{"one.dc1", MakeServer("1", "dc1", "10.0.0.1", 8302)}};
  const PoolsView pools{"dc1", "one", lan, wan};
  EXPECT_THAT(FindMissingInWan(pools), ElementsAre("two.dc1/10.0.0.2:8302"));
  wan["two.dc1"] = MakeServer("2", "dc1", "10.0.0.2", 8302);
  EXPECT_THAT(FindMissingInWan(pools), IsEmpty());
  wan["two.dc1"].status = MemberStatus::kFailed;
  EXPECT_THAT(FindMissingInWan(pools), ElementsAre("two.dc1/10.0.0.2:8302"));
}

TEST(NamesakeWatch, SaysThatAnotherClusterHasTheName) {
  const Members lan = {{"one", MakeServer("1", "dc1", "10.0.0.1", 8301)}};
  Members wan = {{"one.dc1", MakeServer("1", "dc1", "10.0.0.1", 8302)},
                 {"far.dc2", MakeServer("7", "dc2", "10.2.0.1", 8302)},
                 {"other.dc1", MakeServer("9", "dc1", "10.9.0.1", 8302)}};
  const PoolsView pools{"dc1", "one", lan, wan};
  NamesakeWatch watch;
  EXPECT_THAT(watch.Watch(pools, kStart), IsEmpty()) << "it may be about to join";
  const MonotonicTime later = kStart + NamesakeWatch::kPatience;
  EXPECT_THAT(watch.Watch(pools, later),
              ElementsAre(AllOf(HasSubstr("other at 10.9.0.1:8302"), HasSubstr("in dc1"),
                                HasSubstr("one at 10.0.0.1:8302"))));
  wan.erase("other.dc1");
  EXPECT_THAT(watch.Watch(pools, later), IsEmpty());
}

TEST(NamesakeWatch, ReportsACopyOfAServerButNotItsFormerName) {
  const Members lan = {{"new", MakeServer("1", "dc1", "10.0.0.1", 8301)}};
  const Members wan = {{"new.dc1", MakeServer("1", "dc1", "10.0.0.1", 8302)},
                       {"old.dc1", MakeServer("1", "dc1", "10.0.0.1", 8302)},
                       {"copy.dc1", MakeServer("1", "dc1", "10.0.0.2", 8302)}};
  NamesakeWatch watch;
  const PoolsView pools{"dc1", "new", lan, wan};
  watch.Watch(pools, kStart);
  EXPECT_THAT(watch.Watch(pools, kStart + NamesakeWatch::kPatience),
              ElementsAre(HasSubstr("server copy at 10.0.0.2")));
}

TEST(NamesakeWatch, AServerOfTheSameNameWithAnotherIdIsAStranger) {
  const Members lan = {{"one", MakeServer("1", "dc1", "10.0.0.1", 8301)}};
  const Members wan = {{"one.dc1", MakeServer("9", "dc1", "10.9.0.1", 8302)}};
  NamesakeWatch watch;
  const PoolsView pools{"dc1", "one", lan, wan};
  EXPECT_THAT(watch.Watch(pools, kStart), IsEmpty());
  EXPECT_EQ(watch.Watch(pools, kStart + NamesakeWatch::kPatience).size(), 1u);
}

}  // namespace
}  // namespace pharos::agent
