#include "registry/acl/acl_state.h"

#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "registry/catalog.h"
#include "registry/copies/image.h"

namespace pharos::acl {
namespace {

constexpr char kId[] = "11111111-2222-4333-8444-555555555555";

v1::Change SetPolicy(const std::string& id, const std::string& name, bool create) {
  v1::Change change;
  change.mutable_set_policy()->set_create(create);
  change.mutable_set_policy()->mutable_policy()->set_id(id);
  change.mutable_set_policy()->mutable_policy()->set_name(name);
  v1::Rule& rule = *change.mutable_set_policy()->mutable_policy()->add_rules();
  rule.set_resource("service");
  rule.set_name("web");
  rule.set_level("read");
  return change;
}

v1::Change SetToken(const std::string& id, const std::string& secret, bool create) {
  v1::Change change;
  change.mutable_set_token()->set_create(create);
  change.mutable_set_token()->mutable_token()->set_accessor_id(id);
  change.mutable_set_token()->mutable_token()->set_secret(secret);
  return change;
}

v1::Change Bootstrap(const std::string& id, uint64_t reset_index) {
  v1::Change change;
  change.mutable_bootstrap()->mutable_token()->set_accessor_id(id);
  change.mutable_bootstrap()->mutable_token()->set_secret("secret of " + id);
  change.mutable_bootstrap()->set_reset_index(reset_index);
  return change;
}

TEST(AclState, ServersRememberADeletedManagementTokenInTheirImages) {
  registry::Catalog catalog("dc1");
  catalog::v1::Command command;
  *command.mutable_acl() = Bootstrap(kId, 0);
  ASSERT_TRUE(catalog.Apply(1, command).ok());
  command.mutable_acl()->mutable_delete_token()->set_id(kId);
  ASSERT_TRUE(catalog.Apply(2, command).ok());
  const auto digests_in_image = [&catalog](registry::Secrets secrets) {
    registry::ImageReader reader;
    const auto add = [&reader](const std::string& chunk) { EXPECT_TRUE(reader.Add(chunk).ok()); };
    registry::WriteImage(*catalog.MakeSnapshot(), add, secrets);
    return std::vector((*reader.Finish())->MakeSnapshot()->acl().deleted_digests());
  };
  EXPECT_EQ(digests_in_image(registry::Secrets::kPlain),
            std::vector{DigestOf(std::string("secret of ") + kId)});
  EXPECT_TRUE(digests_in_image(registry::Secrets::kDigests).empty());
}

TEST(AclState, FindsATokenByItsSecretAndGivesItWhatItsPoliciesAllowNow) {
  State state;
  ASSERT_TRUE(state.Apply(5, SetPolicy("p", "readers", true)).ok());
  v1::Change change = SetToken(kId, "s3cret", true);
  change.mutable_set_token()->mutable_token()->mutable_grants()->add_policies("name:readers");
  ASSERT_TRUE(state.Apply(6, change).ok());
  const TokenRecord* token = state.FindTokenByDigest(DigestOf("s3cret"));
  ASSERT_NE(token, nullptr);
  EXPECT_EQ(token->definition.grants().policies(0), "p") << "linked by its id from now on";
  EXPECT_EQ(RulesOf(state, token->definition.grants(), "dc1").size(), 1u);
  // Renamed, it is the same; gone, it gives nothing.
  ASSERT_TRUE(state.Apply(7, SetPolicy("p", "others", false)).ok());
  EXPECT_EQ(RulesOf(state, token->definition.grants(), "dc1").size(), 1u);
  v1::Change gone;
  gone.mutable_delete_policy()->set_id("p");
  ASSERT_TRUE(state.Apply(8, gone).ok());
  EXPECT_EQ(RulesOf(state, token->definition.grants(), "dc1").size(), 0u);
  EXPECT_EQ(state.index(), 8u);
}

TEST(AclState, IsBootstrappedOnceUnlessTheIndexIsNamed) {
  State state;
  ASSERT_TRUE(state.Apply(5, Bootstrap("a", 0)).ok());
  EXPECT_EQ(state.Apply(6, Bootstrap("b", 0)).message(),
            "Permission denied: ACL bootstrap no longer allowed (reset index: 5)");
  EXPECT_TRUE(state.Apply(7, Bootstrap("b", 5)).ok());
  EXPECT_NE(state.FindTokenByDigest(DigestOf("secret of a")), nullptr) << "old tokens go on";
}

TEST(AclState, RefusesInConsulsWords) {
  State state;
  ASSERT_TRUE(state.Apply(5, SetPolicy("p", "readers", true)).ok());
  ASSERT_TRUE(state.Apply(6, SetToken(kId, "s3cret", true)).ok());
  v1::Change no_link = SetToken("x", "y", true);
  no_link.mutable_set_token()->mutable_token()->mutable_grants()->add_policies("name:zz");
  v1::Change anonymous;
  anonymous.mutable_delete_token()->set_id(kAnonymousTokenId);
  v1::Change management;
  management.mutable_delete_policy()->set_id(kManagementPolicyId);
  const struct {
    v1::Change change;
    std::string_view why;
  } kRows[] = {
      {SetPolicy("q", "", true), "Invalid Policy: no Name is set"},
      {SetPolicy("q", "readers", true),
       "Invalid Policy: A Policy with Name \"readers\" already exists"},
      {SetPolicy("q", "zz", false), "cannot find policy q"},
      {SetToken(kId, "other", true), "Invalid Token: AccessorID is already in use"},
      {SetToken("x", "s3cret", true), "Invalid Token: SecretID is already in use"},
      {SetToken("x", "", false), "Cannot find token \"x\""},
      {SetToken(kId, "other", false), "Changing a tokens SecretID is not permitted"},
      {SetToken(std::string(kReservedIds) + "09", "", true),
       "Invalid Token: UUIDs with the prefix \"00000000-0000-0000-0000-0000000000\" are reserved"},
      {no_link, "No such ACL policy with name \"zz\""},
      {anonymous, "Delete operation not permitted on the anonymous token"},
      {management, "Delete operation not permitted on the builtin global-management policy"},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(state.Apply(9, row.change).message(),
              absl::string_view(row.why.data(), row.why.size()));
  }
}

TEST(AclState, StandsForWhatIdentitiesAreShortFor) {
  v1::Grants grants;
  grants.add_service_identities()->set_service("web");
  grants.add_node_identities()->set_node("n1");
  grants.mutable_node_identities(0)->set_datacenter("dc1");
  EXPECT_EQ(RulesOf(State(), grants, "dc1").size(), 6u);
  EXPECT_EQ(RulesOf(State(), grants, "dc2").size(), 4u) << "a node is of one datacenter";
}

}  // namespace
}  // namespace pharos::acl
