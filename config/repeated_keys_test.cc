#include "config/repeated_keys.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "config/syntax/hcl.h"
#include "config/syntax/json_reader.h"
#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

TEST(ResolveRepeatedKeys, JoinsAsHcl1Does) {
  const struct {
    std::string_view shows, hcl, json;
    size_t warnings;
  } kRows[] = {
      {"blocks", "s { a = 1 }\ns { a = 2 }\ns { a = 3 }", R"({"s":[{"a":1},{"a":2},{"a":3}]})", 0},
      {"lists", "a = [1] b = 0 a = [2, 1]", R"({"a":[1,2,1],"b":0})", 0},
      {"an empty list removes nothing", "a = [1] a = []", R"({"a":[1]})", 0},
      {"a block and a list", "s { a = 1 } s = [{ a = 2 }] s { a = 3 }",
       R"({"s":[{"a":1},{"a":2},{"a":3}]})", 0},
      {"at any depth", "s = [{ h { a = [1] a = [2] } }]", R"({"s":[{"h":{"a":[1,2]}}]})", 0},
      {"of scalars the last counts", "a = 1\na = 2", R"({"a":2})", 1},
      {"the same scalar again", "a = 1\na = 1", R"({"a":1})", 0},
      {"a scalar and a list", "a = 1 a = [2] b = [1] b = 2", R"({"a":[2],"b":2})", 2},
  };
  const SourceNames names = {"f"};
  for (const auto& row : kRows) {
    absl::StatusOr<Value> tree = ReadHcl(row.hcl, "f", 0);
    ASSERT_TRUE(tree.ok()) << row.shows;
    Problems problems(names);
    ResolveRepeatedKeys(*tree, Joined::kBlocksAndLists, problems);
    EXPECT_TRUE(SameContent(*tree, *ReadJson(row.json, "f", 0))) << row.shows;
    EXPECT_EQ(problems.warnings().size(), row.warnings) << row.shows;
  }
}

TEST(RepeatedKeys, AreNamedIfAValueIsIgnored) {
  const struct {
    std::string text, warning;
  } kRows[] = {
      {"node_name = \"a\"\nnode_name = \"b\"", "-hcl:2:1: node_name"},
      {"{\"service\": {\"name\": \"a\"},\n\"service\": {\"name\": \"b\"}}", "-hcl:2:1: service"},
      {"{\"recursors\": [\"10.0.0.1\"],\n\"recursors\": null}", "-hcl:2:1: recursors"},
      {"ports { dns = 1 }\nPorts { http = 2 }", "-hcl:2:1: Ports"},
      {"service { name = \"a\" tags = [\"a\"]\nTags = [\"b\"] }", "-hcl:2:1: Tags"},
  };
  for (const auto& row : kRows) {
    const auto loaded = LoadHcl({row.text}, /*dev_mode=*/true);
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    EXPECT_THAT(
        loaded->warnings,
        testing::ElementsAre(row.warning + " is given again; ignoring its value on line 1"));
  }
}

TEST(RepeatedKeys, ARepeatedJsonBlockMustNotDropASecuritySetting) {
  const std::string first = R"({"acl": {"enabled": true, "default_policy": "deny"}, "acl": )";
  EXPECT_THAT(std::string(LoadHcl({first + "{}}"}, /*dev_mode=*/true).status().message()),
              testing::HasSubstr("-hcl:1:10: the security setting acl.enabled would be lost"));
  for (const char* text :
       {R"({"acl": [{"enabled": true}], "acl": [{}]})", R"({"ACL": {"enabled": true}, "ACL": {}})"})
    EXPECT_FALSE(LoadHcl({text}, /*dev_mode=*/true).ok()) << text;
  EXPECT_TRUE(
      LoadHcl({first + R"({"enabled": true, "default_policy": "deny"}})"}, /*dev_mode=*/true).ok());
}

TEST(RepeatedKeys, AnErrorInAnEarlierListStopsAReloadButNoStart) {
  const auto load = [](const std::string& earlier) {
    return LoadHcl({"services = [" + earlier + "]\nservices = [{ name = \"db\" }]"},
                   /*dev_mode=*/true);
  };
  const auto valid = load(R"({ name = "web" })"), invalid = load(R"({ name = "web" prot = 1 })");
  ASSERT_TRUE(valid.ok()) << valid.status();
  ASSERT_TRUE(invalid.ok()) << invalid.status();
  EXPECT_EQ(valid->config.services.size(), 2U);
  EXPECT_THAT(valid->warnings, testing::IsEmpty());
  EXPECT_THAT(invalid->config.services,
              testing::ElementsAre(testing::Field(&ServiceDefinition::name, "db")));
  EXPECT_THAT(invalid->warnings,
              testing::ElementsAre(testing::HasSubstr("services is given again"),
                                   testing::HasSubstr("invalid config key services[0].prot")));
  EXPECT_FALSE(ReloadedConfig(*valid, *invalid).ok());
  EXPECT_TRUE(ReloadedConfig(*invalid, *invalid).ok());
  EXPECT_TRUE(ReloadedConfig(*invalid, *valid).ok());
}

}  // namespace
}  // namespace pharos::agent
