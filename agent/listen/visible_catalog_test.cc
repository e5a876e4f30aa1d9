#include "agent/listen/visible_catalog.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "cluster/catalog/server_catalog.h"

namespace pharos::agent {
namespace {

acl::AccessOptions Denying() {
  acl::AccessOptions options;
  options.enabled = true;
  options.otherwise = acl::Authorizer::Otherwise::kDeny;
  options.datacenter = "dc1";
  return options;
}

class VisibleCatalogTest : public ::testing::Test {
 protected:
  void Register(const std::string& node, const std::string& service) {
    catalog::v1::Command command;
    catalog::v1::Register& change = *command.mutable_register_();
    change.mutable_node()->set_name(node);
    change.mutable_node()->set_address("10.0.0.1");
    change.add_services()->set_name(service);
    ASSERT_TRUE(catalog_.ProposeAndWait(command).ok());
  }
  // Gives the token of questions these rights.
  void Allow(const std::vector<acl::Rule>& rules) {
    catalog::v1::Command policy, token;
    acl::v1::SetPolicy& set = *policy.mutable_acl()->mutable_set_policy();
    set.set_create(!made_);
    set.mutable_policy()->set_id("p");
    set.mutable_policy()->set_name("p");
    for (const acl::Rule& rule : rules) {
      acl::v1::Rule& added = *set.mutable_policy()->add_rules();
      added.set_resource(std::string(acl::ResourceWord(rule.resource)));
      added.set_prefix(rule.prefix);
      added.set_name(rule.name);
      added.set_level(std::string(acl::LevelWord(rule.level)));
    }
    ASSERT_TRUE(catalog_.ProposeAndWait(policy).ok());
    if (std::exchange(made_, true)) return;
    acl::v1::SetToken& make = *token.mutable_acl()->mutable_set_token();
    make.set_create(true);
    make.mutable_token()->set_accessor_id("t");
    make.mutable_token()->set_secret("secret");
    make.mutable_token()->mutable_grants()->add_policies("p");
    ASSERT_TRUE(catalog_.ProposeAndWait(token).ok());
    access_.SetOwnToken(acl::OwnToken::kDns, "secret");
  }
  VisibleCatalog Make() {
    return VisibleCatalog(catalog_, {&catalog_.published(), &fresh_}, access_, clock_, nullptr);
  }
  static std::string Seen(const VisibleCatalog& visible) {
    const Published<registry::Snapshot>::ReadGuard snapshot(*visible.source().catalog);
    std::string seen;
    for (const char* name : {"n1", "n2"}) seen += snapshot->FindNode(name) ? name : "-";
    for (const char* name : {"web", "db"}) seen += snapshot->FindService(name) ? name : "-";
    return seen;
  }
  // Changes come by way of the thread that makes the catalog.
  static void Expect(const VisibleCatalog& visible, const std::string& want) {
    const absl::Time deadline = absl::Now() + absl::Seconds(30);
    while (Seen(visible) != want && absl::Now() < deadline) absl::SleepFor(absl::Milliseconds(1));
    EXPECT_EQ(Seen(visible), want);
  }

  RealClock clock_;
  cluster::ServerCatalog catalog_{"dc1", clock_};
  registry::SharedFreshness fresh_{registry::Freshness::kFresh};
  acl::AccessControl access_{Denying()};
  bool made_ = false;
};

constexpr acl::Level kRead = acl::Level::kRead;

TEST_F(VisibleCatalogTest, HasWhatTheTokenSeesAndFollowsBoth) {
  Register("n1", "web");
  Register("n2", "db");
  Allow({{acl::Resource::kService, false, "web", kRead}, {acl::Resource::kNode, true, "", kRead}});
  const VisibleCatalog visible = Make();
  EXPECT_EQ(Seen(visible), "n1n2web-");
  Register("n2", "web");
  Allow({{acl::Resource::kService, true, "", kRead}, {acl::Resource::kNode, false, "n2", kRead}});
  Expect(visible, "-n2webdb");
}

TEST_F(VisibleCatalogTest, IsTheWholeOneForWhoSeesEverything) {
  Register("n1", "web");
  Allow({{acl::Resource::kService, true, "", kRead}, {acl::Resource::kNode, true, "", kRead}});
  EXPECT_EQ(Make().source().catalog, &catalog_.published());
}

TEST_F(VisibleCatalogTest, KnowsNothingForTheAnonymousTokenBeforeAnyAclsHaveArrived) {
  Register("n1", "web");
  access_.SetCompletenessTest([](const acl::State&) { return false; });
  const VisibleCatalog visible = Make();
  EXPECT_EQ(visible.source().freshness->load(), registry::Freshness::kAbsent);
  EXPECT_EQ(visible.WhyNoToken(), "the agent has not received the current ACL tokens");
}

TEST_F(VisibleCatalogTest, KnowsNothingForATokenThatDoesNotExist) {
  Register("n1", "web");
  access_.SetOwnToken(acl::OwnToken::kDns, "unknown");
  const VisibleCatalog visible = Make();
  EXPECT_EQ(visible.source().freshness->load(), registry::Freshness::kAbsent);
  EXPECT_FALSE(visible.source().rights->has_token);
  EXPECT_EQ(Seen(visible), "----");
}

}  // namespace
}  // namespace pharos::agent
