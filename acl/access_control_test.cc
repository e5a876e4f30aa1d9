#include "acl/access_control.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "registry/catalog.h"

namespace pharos::acl {
namespace {

using catalog::v1::Command;

const absl::Time kNow = absl::FromUnixSeconds(1'000'000);

AccessOptions Denying() {
  AccessOptions options;
  options.enabled = true;
  options.otherwise = Authorizer::Otherwise::kDeny;
  options.datacenter = "dc1";
  options.node_name = "n1";
  return options;
}

// A catalog with a node that has two services, and with a token.
class AccessControlTest : public ::testing::Test {
 protected:
  AccessControlTest() {
    Command command;
    catalog::v1::Register& change = *command.mutable_register_();
    change.mutable_node()->set_name("n1");
    change.mutable_node()->set_address("10.0.0.1");
    change.add_services()->set_name("web");
    change.mutable_services(0)->set_id("w1");
    change.add_services()->set_name("db");
    EXPECT_TRUE(catalog_.Apply(5, command).ok());
  }

  void AddToken(const std::string& secret, absl::Time expires = absl::InfiniteFuture()) {
    Command command;
    v1::SetToken& change = *command.mutable_acl()->mutable_set_token();
    change.set_create(true);
    change.mutable_token()->set_accessor_id("id of " + secret);
    change.mutable_token()->set_secret(secret);
    if (expires != absl::InfiniteFuture()) {
      change.mutable_token()->set_expires_unix_ms(absl::ToUnixMillis(expires));
    }
    EXPECT_TRUE(catalog_.Apply(++index_, command).ok());
  }
  std::unique_ptr<const registry::Snapshot> Take() { return catalog_.MakeSnapshot(); }

  registry::Catalog catalog_{"dc1"};
  uint64_t index_ = 5;
};

TEST_F(AccessControlTest, TellsWhoHasNoTokenFromWhoHasAnUnknownOne) {
  AddToken("known");
  const auto snapshot = Take();
  const AccessControl access(Denying());
  EXPECT_TRUE(access.Resolve(*snapshot, "", kNow).ok());
  EXPECT_TRUE(access.Resolve(*snapshot, "known", kNow).ok());
  EXPECT_EQ(access.Resolve(*snapshot, "unknown", kNow).status(),
            absl::PermissionDeniedError("ACL not found"));
  EXPECT_FALSE(access.Resolve(*snapshot, "id of known", kNow).ok()) << "an accessor is no secret";
  EXPECT_EQ(access.unknown_tokens(), 2u);
}

TEST_F(AccessControlTest, EndsATokenToTheSecond) {
  AddToken("short", kNow + absl::Seconds(1));
  const auto snapshot = Take();
  const AccessControl access(Denying());
  EXPECT_TRUE(access.Resolve(*snapshot, "short", kNow).ok());
  EXPECT_FALSE(access.Resolve(*snapshot, "short", kNow + absl::Seconds(1)).ok());
}

TEST_F(AccessControlTest, ShowsWhoeverHoldsAnAnswerWhetherItIsStillRight) {
  AddToken("known");
  const AccessControl access(Denying());
  const auto before = *access.Resolve(*Take(), "known", kNow);
  AddToken("another");
  EXPECT_EQ(*access.Resolve(*Take(), "known", kNow), before) << "others' tokens change nothing";
  Command command;
  v1::SetToken& change = *command.mutable_acl()->mutable_set_token();
  change.mutable_token()->set_accessor_id("id of known");
  change.mutable_token()->mutable_grants()->add_service_identities()->set_service("web");
  ASSERT_TRUE(catalog_.Apply(++index_, command).ok());
  const auto after = *access.Resolve(*Take(), "known", kNow);
  EXPECT_NE(after, before);
  EXPECT_FALSE(after->IsLike(*before));
}

TEST_F(AccessControlTest, FreesTheRulesOfDeletedTokens) {
  AddToken("stays");
  const AccessControl access(Denying());
  const auto stays = *access.Resolve(*Take(), "stays", kNow);
  std::vector<std::weak_ptr<const Authorizer>> deleted;
  for (int i = 0; i < 100; ++i) {
    const std::string secret = std::to_string(i);
    AddToken(secret);
    deleted.push_back(*access.Resolve(*Take(), secret, kNow));
    Command command;
    command.mutable_acl()->mutable_delete_token()->set_id("id of " + secret);
    ASSERT_TRUE(catalog_.Apply(++index_, command).ok());
  }
  EXPECT_EQ(std::ranges::count_if(deleted, [](const auto& each) { return !each.expired(); }), 1);
  EXPECT_EQ(*access.Resolve(*Take(), "stays", kNow), stays);
}

TEST_F(AccessControlTest, SharesTheRulesOfALargePolicyUntilThatPolicyChanges) {
  const auto set_policy = [this](const std::string& id, bool create, const std::string& level) {
    Command command;
    v1::SetPolicy& change = *command.mutable_acl()->mutable_set_policy();
    change.set_create(create);
    change.mutable_policy()->set_id(id);
    change.mutable_policy()->set_name(id);
    for (int i = 0; i < PolicyTables::kSharedRulesMin; ++i) {
      v1::Rule& rule = *change.mutable_policy()->add_rules();
      rule.set_resource("key");
      rule.set_name(std::to_string(i));
      rule.set_level(level);
    }
    EXPECT_TRUE(catalog_.Apply(++index_, command).ok());
  };
  PolicyTables tables;
  const auto table_for = [&](const std::string& service) {
    v1::Grants grants;
    grants.add_policies("large");
    grants.add_service_identities()->set_service(service);
    Authorizer::Tables shared;
    EXPECT_EQ(tables.RulesOf(catalog_.head().acl(), grants, "dc1", shared).size(), 4U);
    return shared.at(0);
  };
  set_policy("large", true, "write");
  const auto first = table_for("web");
  EXPECT_EQ(table_for("db"), first);
  set_policy("another", true, "read");
  EXPECT_EQ(table_for("web"), first);
  set_policy("large", false, "deny");
  EXPECT_EQ(table_for("web")->of(Resource::kKey).exact.at("0"), Level::kDeny);
}

TEST_F(AccessControlTest, TakesAnyTokenWhileItIsOff) {
  const AccessControl access({});
  EXPECT_TRUE((*access.Resolve(*Take(), "unknown", kNow))->everything());
}

TEST_F(AccessControlTest, TakesItsRecoveryTokenOnlyForItself) {
  AccessControl access(Denying());
  access.SetOwnToken(OwnToken::kAgentRecovery, "rescue");
  const auto snapshot = Take();
  EXPECT_FALSE(access.Resolve(*snapshot, "rescue", kNow).ok());
  const auto here = access.ResolveHere(*snapshot, "rescue", kNow);
  ASSERT_TRUE(here.ok());
  EXPECT_TRUE((*here)->May(Resource::kAgent, Level::kWrite, "n1"));
  EXPECT_FALSE((*here)->May(Resource::kAgent, Level::kRead, "n2"));
}

TEST_F(AccessControlTest, LetsNobodyInWhoIsNotKnownWithoutServers) {
  AddToken("known");
  const auto snapshot = Take();
  AccessControl access(Denying());
  access.SetDown(true);
  EXPECT_TRUE(access.Resolve(*snapshot, "known", kNow).ok());
  EXPECT_FALSE(access.Resolve(*snapshot, "unknown", kNow).ok());
  AccessOptions deny = Denying();
  deny.down = AccessOptions::Down::kDeny;
  AccessControl strict(deny);
  strict.SetDown(true);
  EXPECT_FALSE(
      (*strict.Resolve(*snapshot, "known", kNow))->May(Resource::kNode, Level::kRead, "n1"));
}

Command Register(const std::string& node, const std::string& address, const std::string& id,
                 const std::string& service) {
  Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(node);
  change.mutable_node()->set_address(address);
  if (service.empty()) return command;
  change.add_services()->set_id(id);
  change.mutable_services(0)->set_name(service);
  return command;
}

Command Deregister(const std::string& node, const std::string& service) {
  Command command;
  command.mutable_deregister()->set_node(node);
  command.mutable_deregister()->set_service_id(service);
  return command;
}

Command Batch(std::vector<Command> commands) {
  Command batch;
  for (Command& each : commands) *batch.mutable_batch()->add_commands() = std::move(each);
  return batch;
}

TEST_F(AccessControlTest, AsksForTheRightsThatAChangeTakes) {
  const auto snapshot = Take();
  const std::vector<Rule> web = {{Resource::kService, false, "web", Level::kWrite}};
  const std::vector<Rule> node = {{Resource::kNode, false, "n1", Level::kWrite}};
  const struct {
    std::string_view shows;
    std::vector<Rule> rules;
    Command change;
    bool allowed;
  } kRows[] = {
      {"a service takes no right to its node", web, Register("n1", "10.0.0.1", "w2", "web"), true},
      {"unless that changes", web, Register("n1", "10.0.0.9", "w2", "web"), false},
      {"or is new", web, Register("n2", "10.0.0.2", "w2", "web"), false},
      {"another service is another's", web, Register("n1", "10.0.0.1", "x", "db"), false},
      {"an id cannot be taken from another", web, Register("n1", "10.0.0.1", "db", "web"), false},
      {"nor a name in other letters",
       {{Resource::kService, false, "WEB", Level::kWrite}},
       Register("n1", "10.0.0.1", "x", "WEB"),
       false},
      {"a node is its own right", node, Register("n1", "10.0.0.9", "", ""), true},
      {"which gives no service", node, Register("n1", "10.0.0.1", "x", "web"), false},
      {"but may take one away", node, Deregister("n1", "w1"), true},
      {"as its owner may", web, Deregister("n1", "w1"), true},
      {"and nobody else", web, Deregister("n1", "db"), false},
      {"nor the whole node", web, Deregister("n1", ""), false},
      {"of a batch each change counts", web,
       Batch({Deregister("n1", "w1"), Deregister("n1", "db")}), false},
  };
  for (const auto& row : kRows) {
    const auto holder =
        std::make_shared<const Authorizer>(row.rules, Authorizer::Otherwise::kDeny, "id");
    EXPECT_EQ(CheckRights(*snapshot, {holder}, row.change).ok(), row.allowed) << row.shows;
  }
}

}  // namespace
}  // namespace pharos::acl
