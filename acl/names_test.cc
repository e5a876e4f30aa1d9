#include "acl/names.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::acl {
namespace {

v1::Change NamePolicy(const std::string& id, const std::string& name) {
  v1::Change change;
  change.mutable_set_policy()->set_create(true);
  change.mutable_set_policy()->mutable_policy()->set_id(id);
  change.mutable_set_policy()->mutable_policy()->set_name(name);
  return change;
}

TEST(Names, ThoseThatDifferOnlyInCaseKeepWorking) {
  State state;
  ASSERT_TRUE(state.Apply(1, NamePolicy("a", "read")).ok());
  ASSERT_TRUE(state.Apply(2, NamePolicy("b", "Read")).ok());
  for (const auto& [name, id] : {std::pair("read", "a"), {"Read", "b"}, {"READ", "b"}}) {
    EXPECT_EQ(FindPolicyInAnyCase(state, name)->definition.id(), id) << name;
  }
}

TEST(Names, TheLogMatchesLinksExactly) {
  State state;
  ASSERT_TRUE(state.Apply(1, NamePolicy("a", "Read")).ok());
  v1::Change change;
  change.mutable_set_role()->set_create(true);
  v1::Role& role = *change.mutable_set_role()->mutable_role();
  role.set_id("r");
  role.set_name("team");
  role.mutable_grants()->add_policies("name:read");
  EXPECT_FALSE(state.Apply(2, change).ok());
  UseStoredNames(state, change);
  EXPECT_THAT(role.grants().policies(), testing::ElementsAre("name:Read"));
  EXPECT_TRUE(state.Apply(3, change).ok());
}

}  // namespace
}  // namespace pharos::acl
