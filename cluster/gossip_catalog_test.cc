#include "cluster/gossip_catalog.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "registry/catalog.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;
using gossip::Member;
using gossip::MemberEvent;
using gossip::MemberStatus;
using testing::ElementsAre;
using testing::IsEmpty;

class GossipCatalogTest : public testing::Test {
 protected:
  static Member MakeMember(const std::string& name, MemberStatus status,
                           const std::string& role = "pharos") {
    Member member;
    member.name = name;
    member.address = {IpAddress::V4({10, 0, 0, 7}), 8301};
    member.tags = {{"role", role}, {"dc", "dc1"}, {"id", "id-of-" + name}};
    member.status = status;
    return member;
  }
  void Event(MemberEvent::Kind kind, const Member& member) {
    planner_.OnEvent({.kind = kind, .member = member});
  }
  // Plans, applies what is planned, and returns it in words.
  std::vector<std::string> Reconcile(const std::vector<Member>& members) {
    std::vector<std::string> said;
    for (const Command& command : planner_.Plan(members, contacts_, Snapshot(), now_)) {
      EXPECT_TRUE(catalog_.Apply(++index_, command).ok());
      if (command.has_deregister()) {
        said.push_back("remove " + command.deregister().node());
      } else {
        said.push_back(command.register_().node().name() +
                       (command.register_().checks(0).status() == catalog::v1::HEALTH_STATUS_PASSING
                            ? " alive"
                            : " failed"));
      }
    }
    return said;
  }
  const registry::Snapshot& Snapshot() {
    snapshot_ = catalog_.MakeSnapshot();
    return *snapshot_;
  }

  MonotonicTime now_ = MonotonicTime();
  Contacts contacts_{.nodes = {}, .servers = {}, .is_complete = true};
  uint64_t index_ = 0;
  registry::Catalog catalog_{"dc1"};
  std::unique_ptr<const registry::Snapshot> snapshot_;
  GossipCatalogPlanner planner_{{.node_name = "self", .datacenter = "dc1"}, now_};
};

TEST_F(GossipCatalogTest, FollowsAMemberThroughItsLife) {
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kFailed)}), IsEmpty()) << "nothing is lost";
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kAlive)}), ElementsAre("a alive"));
  const registry::NodeEntry* const entry = Snapshot().FindNode("a");
  ASSERT_NE(entry, nullptr);
  EXPECT_EQ(entry->node->address, "10.0.0.7");
  EXPECT_EQ(entry->node->id, "id-of-a");
  EXPECT_EQ(entry->checks[0]->output.get(), "Agent alive and reachable");
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kLeaving)}), IsEmpty());
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kFailed)}), ElementsAre("a failed"));
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kFailed)}), IsEmpty());
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kAlive)}), ElementsAre("a alive"));
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kLeft)}), ElementsAre("remove a"));
  EXPECT_EQ(Snapshot().FindNode("a"), nullptr);
}

TEST_F(GossipCatalogTest, AFailedMemberKeepsTheAddressThatItHasRegisteredSince) {
  const Member failed = MakeMember("a", MemberStatus::kFailed);
  Reconcile({MakeMember("a", MemberStatus::kAlive)});
  Reconcile({failed});
  Command moved;
  catalog::v1::Node& node = *moved.mutable_register_()->mutable_node();
  node.set_name("a");
  node.set_id("id-of-a");
  node.set_address("10.0.0.8");
  ASSERT_TRUE(catalog_.Apply(++index_, moved).ok());
  EXPECT_THAT(Reconcile({failed}), IsEmpty());
  contacts_.nodes = {NodeKey("a", "id-of-a", "10.0.0.8")};
  EXPECT_THAT(Reconcile({failed}), ElementsAre("a alive"));
  contacts_.nodes = {};
  EXPECT_THAT(Reconcile({failed}), ElementsAre("a failed"));
  EXPECT_EQ(Snapshot().FindNode("a")->node->address, "10.0.0.8");
}

TEST_F(GossipCatalogTest, AnUnreachableNodeFailsWithGossipAndStaysFailed) {
  const Member alive = MakeMember("a", MemberStatus::kAlive),
               failed = MakeMember("a", MemberStatus::kFailed);
  const uint64_t key = NodeKey("a", "id-of-a", "10.0.0.7");
  contacts_.nodes = {ContactKey(key, Contact::kUnreachable)};
  Reconcile({alive});
  EXPECT_THAT(Reconcile({alive}), IsEmpty()) << "its own word is not enough";
  now_ += absl::Seconds(5);
  planner_.SetGossipWorks(false);
  EXPECT_THAT(Reconcile({failed}), IsEmpty()) << "the port may be closed everywhere";
  planner_.SetGossipWorks(true);
  EXPECT_THAT(Reconcile({failed}), ElementsAre("a failed"));
  EXPECT_THAT(Reconcile({alive}), IsEmpty()) << "it has only joined again";
  EXPECT_THAT(Reconcile({}), IsEmpty());
  contacts_.nodes = {key};
  EXPECT_THAT(Reconcile({failed}), ElementsAre("a alive"));
}

TEST_F(GossipCatalogTest, UnreachableNodesStayIfNearlyAllClientsAreUnreachable) {
  std::vector<Member> members;
  const auto key = [](const std::string& name) {
    return NodeKey(name, "id-of-" + name, "10.0.0.7");
  };
  for (const char* name : {"a", "b", "c", "d"}) {
    members.push_back(MakeMember(name, MemberStatus::kAlive));
    contacts_.nodes.insert(key(name));
  }
  Reconcile(members);
  planner_.SetGossipWorks(true);
  const auto cut_off = [&](Member& member) {
    member.status = MemberStatus::kFailed;
    contacts_.nodes.insert(ContactKey(key(member.name), Contact::kUnreachable));
    return Reconcile(members);
  };
  EXPECT_THAT(cut_off(members[0]), IsEmpty()) << "others may follow";
  now_ += absl::Seconds(5);
  EXPECT_THAT(cut_off(members[1]), ElementsAre("a failed"));
  EXPECT_THAT(cut_off(members[2]), ElementsAre("a alive"));
  now_ += absl::Seconds(5);
  EXPECT_THAT(cut_off(members[3]), IsEmpty());

  // They restart, one after another.
  for (Member& member : members) {
    member.status = MemberStatus::kAlive;
    contacts_.nodes.erase(ContactKey(key(member.name), Contact::kUnreachable));
    for (int i = 0; i < 2; ++i, now_ += absl::Seconds(5))
      EXPECT_THAT(Reconcile(members), IsEmpty());
  }
  cut_off(members[0]);
  now_ += absl::Seconds(5);
  EXPECT_THAT(Reconcile(members), ElementsAre("a failed"));
}

TEST_F(GossipCatalogTest, ContactWithAnotherKeyKeepsAMemberAndAdmitsNobody) {
  Reconcile({MakeMember("a", MemberStatus::kAlive)});
  contacts_.nodes = {ContactKey(NodeKey("a", "id-of-a", "10.0.0.7"), Contact::kWrongKey)};
  EXPECT_THAT(Reconcile({}), IsEmpty());
  ASSERT_TRUE(catalog_.Apply(++index_, SerfHealthCommand("a", false)).ok());
  EXPECT_THAT(Reconcile({}), ElementsAre("a failed"));
  EXPECT_EQ(Snapshot().FindNode("a")->checks[0]->output.get(), kWrongKeyOutput);
  Member namesake = MakeMember("a", MemberStatus::kFailed);
  namesake.tags["id"] = "another";
  EXPECT_THAT(Reconcile({namesake}), IsEmpty());
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kFailed)}), ElementsAre("a alive"));
}

TEST_F(GossipCatalogTest, ACopyOfAServerDoesNotRemoveTheRunningOriginal) {
  Member original = MakeMember("original", MemberStatus::kAlive);
  original.tags["server"] = "1";
  Member copy = original;
  copy.name = "copy";
  copy.address.ip = IpAddress::V4({10, 0, 0, 8});
  Reconcile({original, copy});
  contacts_.servers = {{"copy", "id-of-original"}, {"self", "id-of-self"}};
  contacts_.nodes = {NodeKey("copy", "id-of-original", "10.0.0.8")};
  EXPECT_THAT(Reconcile({original, copy}), IsEmpty());
  original.status = MemberStatus::kFailed;
  EXPECT_THAT(Reconcile({original, copy}), ElementsAre("remove original"));
}

TEST_F(GossipCatalogTest, LeavesAloneWhoIsNoneOfOurs) {
  Member elsewhere = MakeMember("b", MemberStatus::kAlive);
  elsewhere.tags["dc"] = "dc2";
  EXPECT_THAT(Reconcile({MakeMember("self", MemberStatus::kAlive),
                         MakeMember("serf", MemberStatus::kAlive, ""),
                         MakeMember("real", MemberStatus::kAlive, "consul"), elsewhere}),
              IsEmpty());
}

TEST_F(GossipCatalogTest, KeepsWhatTheAgentItselfRegistered) {
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name("a");
  change.mutable_node()->set_id("id-of-a");
  change.mutable_node()->set_address("10.0.0.1");
  (*change.mutable_node()->mutable_meta())["rack"] = "r1";
  (*change.mutable_node()->mutable_tagged_addresses())["wan"] = "1.2.3.4";
  ASSERT_TRUE(catalog_.Apply(++index_, command).ok());
  EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kAlive)}), ElementsAre("a alive"));
  const registry::NodeEntry* const entry = Snapshot().FindNode("a");
  EXPECT_EQ(entry->node->address, "10.0.0.7");
  EXPECT_EQ(entry->node->meta, (registry::StringPairs{{"rack", "r1"}}));
  EXPECT_EQ(entry->node->tagged_addresses, (registry::StringPairs{{"wan", "1.2.3.4"}}));
}

TEST_F(GossipCatalogTest, SaysThatItIsAliveItselfIfAnEarlierLeaderFoundOtherwise) {
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name("self");
  change.mutable_node()->set_address("10.0.0.1");
  (*change.mutable_node()->mutable_meta())["rack"] = "r1";
  catalog::v1::HealthCheck& check = *change.add_checks();
  check.set_id("serfHealth");
  check.set_name("Serf Health Status");
  check.set_status(catalog::v1::HEALTH_STATUS_CRITICAL);
  ASSERT_TRUE(catalog_.Apply(++index_, command).ok());
  EXPECT_THAT(Reconcile({MakeMember("self", MemberStatus::kAlive)}), ElementsAre("self alive"));
  EXPECT_EQ(Snapshot().FindNode("self")->node->meta, (registry::StringPairs{{"rack", "r1"}}));
  EXPECT_THAT(Reconcile({MakeMember("self", MemberStatus::kAlive)}), IsEmpty());
}

TEST_F(GossipCatalogTest, RemovesWhoWasReaped) {
  Reconcile({MakeMember("a", MemberStatus::kAlive)});
  Reconcile({MakeMember("a", MemberStatus::kFailed)});
  Event(MemberEvent::Kind::kReap, MakeMember("a", MemberStatus::kFailed));
  EXPECT_THAT(Reconcile({}), ElementsAre("remove a"));
}

TEST_F(GossipCatalogTest, TakesWhomNobodyHasHeardOfForFailed) {
  Reconcile({MakeMember("a", MemberStatus::kAlive)});
  Command external;
  external.mutable_register_()->mutable_node()->set_name("external");
  external.mutable_register_()->mutable_node()->set_address("10.0.0.9");
  ASSERT_TRUE(catalog_.Apply(++index_, external).ok());
  const std::vector<Member> members = {MakeMember("self", MemberStatus::kAlive)};
  EXPECT_THAT(Reconcile(members), IsEmpty());
  EXPECT_EQ(planner_.next_due(), now_ + NodeClaims::kSettling) << "it may still join";
  now_ += NodeClaims::kSettling;
  EXPECT_THAT(Reconcile(members), ElementsAre("a failed"));
  EXPECT_EQ(FindSerfHealth(*Snapshot().FindNode("a"))->output.get(), kUnknownOutput);
  // And keeps it for as long as the pool keeps who failed there.
  now_ += absl::Hours(71);
  EXPECT_THAT(Reconcile(members), IsEmpty());
  now_ += absl::Hours(1);
  EXPECT_THAT(Reconcile(members), ElementsAre("remove a"));
  EXPECT_NE(Snapshot().FindNode("external"), nullptr) << "it never was the pool's business";
}

TEST_F(GossipCatalogTest, TakesAFailedNodeWhosePlaceHasAnotherNameForRenamed) {
  Member before = MakeMember("before", MemberStatus::kAlive);
  Member after = MakeMember("after", MemberStatus::kAlive);
  after.tags["id"] = before.tags["id"];
  EXPECT_THAT(Reconcile({before, after}), ElementsAre("after alive", "before alive"));
  before.status = MemberStatus::kFailed;
  after.address.port = 1;
  EXPECT_THAT(Reconcile({before, after}), ElementsAre("before failed"))
      << "two machines with one id, as after a copy of a disk";
  after.address = before.address;
  EXPECT_THAT(Reconcile({before, after}), ElementsAre("remove before"));
  EXPECT_THAT(Reconcile({before, after}), IsEmpty());
}

TEST_F(GossipCatalogTest, DoubtsADepartureWhereTwoClaimTheName) {
  Member member = MakeMember("a", MemberStatus::kAlive);
  Reconcile({member});
  member.disputed = true;
  member.status = MemberStatus::kLeft;
  Event(MemberEvent::Kind::kLeave, member);
  EXPECT_THAT(Reconcile({member}), IsEmpty());
  EXPECT_EQ(planner_.next_due(), now_ + absl::Seconds(5));
  now_ += absl::Seconds(5);
  EXPECT_THAT(Reconcile({member}), ElementsAre("remove a"));
}

TEST_F(GossipCatalogTest, FailsANodeAsSoonTheTenthTimeAsTheFirst) {
  for (int turn = 0; turn < 10; ++turn) {
    EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kAlive)}), ElementsAre("a alive"));
    Event(MemberEvent::Kind::kFail, MakeMember("a", MemberStatus::kFailed));
    EXPECT_THAT(Reconcile({MakeMember("a", MemberStatus::kFailed)}), ElementsAre("a failed"));
  }
}

TEST_F(GossipCatalogTest, ANodeThatTalksToAServerIsAlive) {
  Reconcile({MakeMember("a", MemberStatus::kAlive)});
  for (const auto& members : {std::vector{MakeMember("a", MemberStatus::kFailed)}, {}}) {
    contacts_ = {};
    EXPECT_THAT(Reconcile(members), IsEmpty()) << "the other servers have not reported yet";
    now_ += absl::Minutes(1);
    contacts_.is_complete = true;
    contacts_.nodes = {NodeKey("a", "id-of-a", "10.0.0.8"), NodeKey("a", "other", "10.0.0.7")};
    EXPECT_THAT(Reconcile(members), ElementsAre("a failed")) << "those are other machines";
    contacts_.nodes = {NodeKey("a", "id-of-a", "10.0.0.7")};
    EXPECT_THAT(Reconcile(members), ElementsAre("a alive"));
    EXPECT_THAT(planner_.missing_from_gossip(), ElementsAre("a"));
  }
}

TEST_F(GossipCatalogTest, KnowsTheReconnectTimeoutOfANodeThatThePoolHasForgotten) {
  Member spot = MakeMember("a", MemberStatus::kAlive);
  spot.tags[gossip::kReconnectTimeoutTag] = "90s";
  Reconcile({spot});
  EXPECT_THAT(Reconcile({}), IsEmpty());
  now_ += absl::Minutes(1);
  EXPECT_THAT(Reconcile({}), ElementsAre("a failed"));
  EXPECT_EQ(planner_.next_due(), now_ += absl::Seconds(30));
  EXPECT_THAT(Reconcile({}), ElementsAre("remove a"));
}

TEST_F(GossipCatalogTest, AServerUnderANewNameReplacesItsFormerSelfButNotARunningOriginal) {
  Member before = MakeMember("before", MemberStatus::kAlive);
  before.tags["server"] = "1";
  Member after = before;
  after.name = "after";
  Reconcile({before, after});
  contacts_.servers = {{"after", "id-of-before"}};
  contacts_.nodes = {NodeKey("after", "id-of-before", "10.0.0.7"),
                     NodeKey("before", "id-of-before", "10.0.0.7")};
  EXPECT_THAT(Reconcile({before, after}), IsEmpty());
  contacts_.nodes.erase(NodeKey("before", "id-of-before", "10.0.0.7"));
  EXPECT_THAT(Reconcile({before, after}), ElementsAre("remove before"));
  EXPECT_THAT(Reconcile({before, after}), IsEmpty());
}

}  // namespace
}  // namespace pharos::cluster
