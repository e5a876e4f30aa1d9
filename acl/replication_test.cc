#include "acl/replication.h"

#include <gtest/gtest.h>

#include <string>

namespace pharos::acl {
namespace {

v1::Change Policy(const std::string& id, const std::string& name, bool create = true) {
  v1::Change change;
  change.mutable_set_policy()->set_create(create);
  change.mutable_set_policy()->mutable_policy()->set_id(id);
  change.mutable_set_policy()->mutable_policy()->set_name(name);
  return change;
}

v1::Change Token(const std::string& id, const std::string& policy, bool local = false) {
  v1::Change change;
  change.mutable_set_token()->set_create(true);
  v1::Token& token = *change.mutable_set_token()->mutable_token();
  token.set_accessor_id(id);
  token.set_secret("secret of " + id);
  token.set_local(local);
  if (!policy.empty()) token.mutable_grants()->add_policies(policy);
  return change;
}

v1::Change DeletePolicy(const std::string& id) {
  v1::Change change;
  change.mutable_delete_policy()->set_id(id);
  return change;
}

// A datacenter that is told by another.
struct Pair {
  State primary, secondary;
  uint64_t index = 1;

  void Primary(const v1::Change& change) { EXPECT_TRUE(primary.Apply(++index, change).ok()); }
  void Secondary(const v1::Change& change) {
    const absl::Status applied = secondary.Apply(++index, change);
    EXPECT_TRUE(applied.ok()) << applied << change.DebugString();
  }
  void Replicate() {
    for (const v1::Change& change : ChangesTo(secondary, CopyOf(primary))) Secondary(change);
    EXPECT_TRUE(ChangesTo(secondary, CopyOf(primary)).empty()) << "and nothing is left to do";
  }
};

TEST(AclReplication, MakesTokensCountWithoutTellingTheirSecrets) {
  Pair pair;
  pair.Primary(Policy("p", "readers"));
  pair.Primary(Token("t", "p"));
  pair.Primary(Token("here", "", true));
  EXPECT_EQ(CopyOf(pair.primary).SerializeAsString().find("secret of"), std::string::npos);
  pair.Replicate();
  const TokenRecord* const token = pair.secondary.FindTokenByDigest(DigestOf("secret of t"));
  ASSERT_NE(token, nullptr);
  EXPECT_EQ(token->definition.grants().policies(0), "p");
  EXPECT_EQ(pair.secondary.FindToken("here"), nullptr) << "a local one counts where it was made";
}

TEST(AclReplication, TakesBackWhatIsGoneButNotWhatIsLocal) {
  Pair pair;
  pair.Primary(Policy("p", "readers"));
  pair.Primary(Token("t", "p"));
  pair.Replicate();
  pair.Secondary(Token("own", "", true));
  v1::Change gone;
  gone.mutable_delete_token()->set_id("t");
  pair.Primary(gone);
  pair.Replicate();
  EXPECT_EQ(pair.secondary.FindToken("t"), nullptr);
  EXPECT_NE(pair.secondary.FindToken("own"), nullptr);
}

TEST(AclReplication, FollowsNamesThatGoOverAndLinksThatDie) {
  Pair pair;
  pair.Primary(Policy("p", "readers"));
  pair.Primary(Policy("q", "writers"));
  pair.Primary(Token("t", "p"));
  pair.Replicate();
  pair.Primary(DeletePolicy("p"));
  pair.Primary(Policy("q", "readers", false));
  pair.Primary(Policy("r", "writers"));
  pair.Replicate();
  EXPECT_EQ(pair.secondary.FindPolicyByName("readers")->definition.id(), "q");
  EXPECT_EQ(pair.secondary.FindToken("t")->definition.grants().policies_size(), 0);
}

TEST(AclReplication, GivesAnybodyWhatThePrimaryDoes) {
  Pair pair;
  pair.Primary(Policy("p", "readers"));
  v1::Change anybody;
  anybody.mutable_set_token()->mutable_token()->set_accessor_id(kAnonymousTokenId);
  anybody.mutable_set_token()->mutable_token()->mutable_grants()->add_policies("p");
  pair.Primary(anybody);
  pair.Replicate();
  const TokenRecord* const known = pair.secondary.FindTokenByDigest(DigestOf(kAnonymousSecret));
  ASSERT_NE(known, nullptr);
  EXPECT_EQ(known->definition.grants().policies_size(), 1);
}

}  // namespace
}  // namespace pharos::acl
