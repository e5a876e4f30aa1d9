#include "cluster/members/node_claims.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "registry/catalog.h"

namespace pharos::cluster {
namespace {

using catalog::v1::Command;
using gossip::MemberEvent;
using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;

constexpr const char* kOne = "11111111-1111-1111-1111-111111111111";
constexpr const char* kTwo = "22222222-2222-2222-2222-222222222222";

struct Machine {
  std::string name, id, address;
};

class NodeClaimsTest : public testing::Test {
 protected:
  void Tell(MemberEvent::Kind kind, const Machine& machine) {
    gossip::Member member;
    member.name = machine.name;
    member.address = {*IpAddress::Parse(machine.address), 8301};
    member.tags = {{"role", "pharos"}, {"dc", "dc1"}, {"id", machine.id}};
    claims_.OnMember({.kind = kind, .member = member}, now_);
  }
  // As an agent registers itself with a service.
  static Command Registration(const Machine& machine, const std::string& service = "") {
    Command command;
    catalog::v1::Register& change = *command.mutable_register_();
    change.mutable_node()->set_name(machine.name);
    change.mutable_node()->set_id(machine.id);
    change.mutable_node()->set_address(machine.address);
    if (!service.empty()) change.add_services()->set_name(service);
    return command;
  }
  static Command WithSerfHealth(Command command, const char* output = kAliveOutput) {
    catalog::v1::HealthCheck& check = *command.mutable_register_()->add_checks();
    check.set_id(kSerfHealth);
    check.set_name("Serf Health Status");
    check.set_status(catalog::v1::HEALTH_STATUS_PASSING);
    check.set_output(output);
    return command;
  }
  absl::Status Apply(Command command) {
    const std::unique_ptr<const registry::Snapshot> before = catalog_.MakeSnapshot();
    if (absl::Status may = claims_.Admit(*before, now_, command); !may.ok()) return may;
    absl::Status applied = catalog_.Apply(++index_, command);
    const std::unique_ptr<const registry::Snapshot> after = catalog_.MakeSnapshot();
    claims_.OnPublished(*after, catalog_.changes());
    return applied;
  }
  // The nodes of the catalog, each with its services.
  std::vector<std::string> Nodes() {
    std::vector<std::string> nodes;
    const std::unique_ptr<const registry::Snapshot> snapshot = catalog_.MakeSnapshot();
    snapshot->ForEachNode([&](const registry::NodeEntry& entry) {
      std::string text = entry.node->name;
      for (const auto& service : entry.services) text += " " + service->name.str();
      nodes.push_back(text);
    });
    std::ranges::sort(nodes);
    return nodes;
  }
  registry::Health HealthOf(const std::string& node) {
    const std::unique_ptr<const registry::Snapshot> snapshot = catalog_.MakeSnapshot();
    return FindSerfHealth(*snapshot->FindNode(node))->status;
  }

  MonotonicTime now_ = MonotonicTime();
  uint64_t index_ = 0;
  registry::Catalog catalog_{"dc1"};
  NodeClaims claims_;
};

TEST_F(NodeClaimsTest, ANameIsThatOfTheLivingMachineThatHasItInThePool) {
  const Machine app{"app", kOne, "10.0.0.1"};
  Tell(MemberEvent::Kind::kJoin, app);
  ASSERT_TRUE(Apply(Registration(app, "web")).ok());
  const struct {
    const char* shows;
    Machine claim;
  } kRows[] = {
      {"another machine", {"app", kTwo, "10.0.0.2"}},
      {"in other letters", {"APP", kTwo, "10.0.0.2"}},
      {"a copy with its disk", {"app", kOne, "10.0.0.2"}},
      {"a second agent of the same machine", {"app", kTwo, "10.0.0.1"}},
  };
  for (const auto& row : kRows) {
    EXPECT_THAT(Apply(Registration(row.claim, "other")).message(),
                AllOf(HasSubstr("reserved"), HasSubstr("10.0.0.1"), HasSubstr(row.claim.address)))
        << row.shows;
    // What it does not know is not for it to remove either.
    Command removal;
    removal.mutable_batch()->add_commands()->mutable_deregister()->set_node("app");
    removal.mutable_batch()->mutable_commands(0)->mutable_deregister()->set_service_id("web");
    *removal.mutable_batch()->add_commands() = Registration(row.claim);
    removal.mutable_batch()->mutable_commands(1)->mutable_register_()->set_skip_node_update(true);
    EXPECT_FALSE(Apply(removal).ok()) << row.shows;
  }
  EXPECT_THAT(Nodes(), ElementsAre("app web"));
  Command removal;
  removal.mutable_batch()->add_commands()->mutable_deregister()->set_node("app");
  removal.mutable_batch()->mutable_commands(0)->mutable_deregister()->set_service_id("web");
  *removal.mutable_batch()->add_commands() = Registration(app);
  removal.mutable_batch()->mutable_commands(1)->mutable_register_()->set_skip_node_update(true);
  EXPECT_TRUE(Apply(removal).ok());
  EXPECT_THAT(Nodes(), ElementsAre("app")) << "its owner may";
  // Once that one is gone, the name is free.
  Tell(MemberEvent::Kind::kFail, app);
  EXPECT_TRUE(Apply(Registration({"app", kTwo, "10.0.0.2"}, "other")).ok());
}

TEST_F(NodeClaimsTest, WhoIsNotInThePoolKeepsItsNameUntilItIsJudged) {
  Tell(MemberEvent::Kind::kJoin, {"server", "s", "10.0.0.9"});
  ASSERT_TRUE(Apply(WithSerfHealth(Registration({"app", kOne, "10.0.0.1"}), "of before")).ok());
  EXPECT_FALSE(Apply(Registration({"app", kTwo, "10.0.0.2"})).ok());
  Command judged = WithSerfHealth(Registration({"app", kOne, "10.0.0.1"}));
  judged.mutable_register_()->mutable_checks(0)->set_status(catalog::v1::HEALTH_STATUS_CRITICAL);
  ASSERT_TRUE(Apply(judged).ok());
  EXPECT_TRUE(Apply(Registration({"app", kTwo, "10.0.0.2"})).ok());
}

TEST_F(NodeClaimsTest, WhatSomebodyRegistersByHandIsNotThePoolsBusiness) {
  Tell(MemberEvent::Kind::kJoin, {"server", "s", "10.0.0.9"});
  now_ += absl::Hours(1);
  EXPECT_TRUE(Apply(Registration({"printer", kOne, "10.0.0.1"})).ok());
  EXPECT_TRUE(Apply(Registration({"printer", kTwo, "10.0.0.2"})).ok());
  EXPECT_TRUE(Apply(Registration({"printer", "", "10.0.0.3"})).ok());
  EXPECT_THAT(Nodes(), ElementsAre("printer"));
}

TEST_F(NodeClaimsTest, AMachineWithAnotherNameIsRenamed) {
  ASSERT_TRUE(Apply(Registration({"old", kOne, "10.0.0.1"}, "web")).ok());
  ASSERT_TRUE(Apply(Registration({"new", kOne, "10.0.0.1"}, "web")).ok());
  EXPECT_THAT(Nodes(), ElementsAre("new web"));
  // The same from a batch, and back.
  Command batch;
  *batch.mutable_batch()->add_commands() = Registration({"old", kOne, "10.0.0.1"}, "db");
  ASSERT_TRUE(Apply(batch).ok());
  EXPECT_THAT(Nodes(), ElementsAre("old db"));
}

TEST_F(NodeClaimsTest, TwoLivingMachinesWithOneIdStayApart) {
  const Machine first{"first", kOne, "10.0.0.1"}, copy{"copy", kOne, "10.0.0.2"};
  Tell(MemberEvent::Kind::kJoin, first);
  Tell(MemberEvent::Kind::kJoin, copy);
  ASSERT_TRUE(Apply(Registration(first, "web")).ok());
  ASSERT_TRUE(Apply(Registration(copy, "web")).ok());
  ASSERT_TRUE(Apply(Registration(first, "db")).ok());
  EXPECT_THAT(Nodes(), ElementsAre("copy web", "first db web"));
}

TEST_F(NodeClaimsTest, ACopyDoesNotRenameItsOriginalBeforeGossipStarts) {
  claims_.ExpectPool();
  ASSERT_TRUE(Apply(WithSerfHealth(Registration({"first", kOne, "10.0.0.1"}, "web"))).ok());
  ASSERT_TRUE(Apply(Registration({"copy", kOne, "10.0.0.2"}, "web")).ok());
  EXPECT_THAT(Nodes(), ElementsAre("copy web", "first web"));
}

TEST_F(NodeClaimsTest, AnAgentThatRegistersBeforeGossipTellsOfItIsAlive) {
  Tell(MemberEvent::Kind::kJoin, {"server", kTwo, "10.0.0.2"});
  ASSERT_TRUE(Apply(WithSerfHealth(Registration({"app", kOne, "10.0.0.1"}, "web"))).ok());
  EXPECT_EQ(HealthOf("app"), registry::Health::kPassing);
}

TEST_F(NodeClaimsTest, WithoutAPoolIdsAloneCount) {
  now_ += absl::Hours(1);
  ASSERT_TRUE(Apply(WithSerfHealth(Registration({"app", kOne, "10.0.0.1"}))).ok());
  EXPECT_EQ(HealthOf("app"), registry::Health::kPassing);
  EXPECT_TRUE(Apply(Registration({"app", kTwo, "10.0.0.2"})).ok()) << "a machine built anew";
  EXPECT_TRUE(claims_.Lives("anybody", "at all"));
}

TEST_F(NodeClaimsTest, ACopyStaysHealthyWhenItsAgentRegistersBeforeGossipTellsOfIt) {
  Tell(MemberEvent::Kind::kJoin, {"server", kTwo, "10.0.0.2"});
  ASSERT_TRUE(Apply(Registration({"app", "", "10.0.0.1"}, "web")).ok());
  ASSERT_TRUE(Apply(WithSerfHealth(Registration({"app", kOne, "10.0.0.1"}))).ok());
  EXPECT_EQ(HealthOf("app"), registry::Health::kPassing);
}

}  // namespace
}  // namespace pharos::cluster
