#include "config/local_config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <set>

#include "absl/strings/str_replace.h"
#include "base/random.h"
#include "config/schema.h"
#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

absl::StatusOr<LoadedConfig> LoadWithVariable(const std::string& file, const std::string& variable,
                                              std::vector<std::string> options = {},
                                              bool is_local_json = false) {
  const std::string path = testing::TempDir() + NewUuid() + "-file.hcl";
  std::ofstream(path) << file;
  absl::StatusOr<LoadedConfig> loaded = LoadConfig({.dev_mode = true,
                                                    .paths = {path},
                                                    .hcl = std::move(options),
                                                    .local_config = variable,
                                                    .local_config_file = is_local_json ? path : ""},
                                                   FakeMachine());
  std::remove(path.c_str());
  return loaded;
}

TEST(LocalConfig, LosesNoSecuritySetting) {
  const struct {
    std::string shows, file, variable, refused_key;
  } kRows[] = {
      {"an unrelated key", "acl { enabled = true }", "acl { down_policy = `deny` }", ""},
      {"the same token", "acl_token = `sesame`", "acl { tokens { default = `sesame` } }", ""},
      {"ACLs turned on", "acl { enabled = false default_policy = `allow` }",
       "acl { enabled = true default_policy = `deny` }", ""},
      {"ACLs turned on twice", "acl_datacenter = `dc1`", "acl { enabled = true }", ""},
      {"a first gossip key", "encrypt = ``", "encrypt = `sesameAAAAAAAAAAAAAAAA==`", ""},
      {"scripts turned off", "enable_script_checks = true", "enable_script_checks = false", ""},
      {"the same allow-list", "serf_lan_allowed_cidrs = [`10.0.0.0/8`]",
       "serf_lan_allowed_cidrs = [`10.0.0.0/8`]", ""},
      {"the same in another order", "serf_lan_allowed_cidrs = [`10.0.0.0/8`, `127.0.0.0/8`]",
       "serf_lan_allowed_cidrs = [`127.0.0.0/8`, `10.0.0.0/8`]", ""},
      {"ACLs turned off", "acl { enabled = true }", "ACL { Enabled = false }", "acl.enabled"},
      {"through another key", "acl_datacenter = `dc1`", "acl { enabled = false }",
       "acl_datacenter"},
      {"a file's key outranks the variable's", "acl { default_policy = `allow` }",
       "acl_default_policy = `deny`", "acl.default_policy"},
      {"a placeholder", "acl { tokens { master = `sesame` } }",
       "acl { tokens { initial_management = `@sesame@` } }", "acl.tokens.master"},
      {"one that was emptied", "acl_master_token = ``", "acl_master_token = `@sesame@`",
       "acl_master_token"},
      {"no gossip key", "encrypt = `sesameAAAAAAAAAAAAAAAA==`", "encrypt = ``", "encrypt"},
      {"another CA", "ca_file = `/a`", "tls { defaults { ca_file = `/b` } }", "ca_file"},
      {"one port opened", "verify_incoming = true", "tls { grpc { verify_incoming = false } }",
       "verify_incoming"},
      {"scripts turned on", "enable_local_script_checks = false", "enable_script_checks = true",
       "enable_local_script_checks"},
      {"a narrower allow-list", "dns_config { allow_recursion = [`10.0.0.0/8`] }",
       "dns_config { allow_recursion = [] }", "dns_config.allow_recursion"},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.shows);
    const absl::Status status = LoadWithVariable(absl::StrReplaceAll(row.file, {{"`", "\""}}),
                                                 absl::StrReplaceAll(row.variable, {{"`", "\""}}))
                                    .status();
    EXPECT_EQ(status.ok(), row.refused_key.empty()) << status;
    if (status.ok()) continue;
    EXPECT_THAT(std::string(status.message()),
                testing::AllOf(testing::ContainsRegex("file.hcl:1:[0-9]+: the security setting " +
                                                      row.refused_key + " conflicts"),
                               testing::Not(testing::HasSubstr("sesame"))));
  }
}

TEST(LocalConfig, AppliesBetweenFilesAndOptions) {
  const auto loaded = LoadWithVariable(
      R"(datacenter = "file" domain = "same")",
      R"({"datacenter": "variable", "domain": "same", "node_name": "variable", "log_level": "warn"})",
      {R"(node_name = "option")"});
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(loaded->config.datacenter, "variable");
  EXPECT_EQ(loaded->config.node_name, "option");
  EXPECT_THAT(loaded->warnings,
              testing::ElementsAre(testing::EndsWith(
                  "file.hcl:1:14: datacenter is overridden by CONSUL_LOCAL_CONFIG")));
}

TEST(LocalConfig, NamesADefinitionThatAScriptHasFilledIn) {
  const auto loaded = LoadWithVariable(R"(service { name = "web" address = "10.0.0.1" })",
                                       R"({"services": [{"name": "web", "address": "MY_IP"}]})");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_THAT(loaded->warnings, testing::Contains(testing::ContainsRegex(
                                    "file.hcl:1:.* services is extended by CONSUL_LOCAL_CONFIG")));
}

TEST(LocalConfig, AnEmptyListGivesNoWarning) {
  const auto loaded = LoadWithVariable(R"(retry_join = ["a"] recursors = [])",
                                       R"({"retry_join": [], "recursors": ["10.0.0.1"]})");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_THAT(loaded->warnings, testing::IsEmpty());
}

TEST(LocalConfig, CountsOnceBesideACopy) {
  const std::string text = R"({"retry_join": ["10.0.0.1", "10.0.0.2"], "service": {"name": "web"},
      "watches": [{"type": "nodes", "args": ["true"]}], "acl": {"tokens": {"agent": "a"}}})";
  const auto alone = LoadWithVariable("", text);
  ASSERT_TRUE(alone.ok()) << alone.status();
  for (const auto& loaded : {LoadWithVariable(text, text), LoadWithVariable("", text, {text})}) {
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    EXPECT_TRUE(SameContent(loaded->settings, alone->settings));
    EXPECT_EQ(loaded->warnings, alone->warnings);
  }
}

TEST(LocalConfig, KeepsThePriorityOfRepeatedEntries) {
  const auto loaded =
      LoadWithVariable(R"({"retry_join": ["a", "b"],
                           "services": [{"name": "web", "port": 1}, {"name": "web", "port": 2}]})",
                       R"({"retry_join": ["a", "c"], "service": {"name": "web", "port": 1}})");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_THAT(loaded->config.gossip.lan.retry_join, testing::ElementsAre("a", "b", "c"));
  ASSERT_EQ(loaded->config.services.size(), 1U);
  EXPECT_EQ(loaded->config.services[0].port, 1);
}

TEST(LocalConfig, ReplacesTheEntriesThatConsulsImageLeftBehind) {
  const std::string old = R"({"service": {"name": "old"}, "check": {"name": "old", "ttl": "1s"},
      "watches": [{"type": "nodes", "args": ["old"]}], "recursors": ["10.0.0.1"], "retry_join": ["a"],
      "datacenter": "east", "acl": {"enabled": true, "default_policy": "deny"}})";
  const std::string variable =
      R"({"watches": [{"type": "nodes", "args": ["new"]}], "recursors": ["10.0.0.2"]})";
  const auto loaded = LoadWithVariable(old, variable, {}, /*is_local_json=*/true);
  const auto want =
      LoadWithVariable(R"({"services": [], "checks": [], "retry_join": ["a"], "datacenter": "east",
      "acl": {"enabled": true, "default_policy": "deny"}})",
                       variable);
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  ASSERT_TRUE(want.ok()) << want.status();
  EXPECT_TRUE(SameContent(loaded->settings, want->settings));
  EXPECT_THAT(loaded->warnings,
              testing::Contains(testing::HasSubstr("ignoring this entry")).Times(4));

  for (const std::string& same : {old, std::string()}) {
    const auto unchanged = LoadWithVariable(old, same, {}, /*is_local_json=*/true);
    ASSERT_TRUE(unchanged.ok()) << unchanged.status();
    EXPECT_EQ(unchanged->config.services.size(), 1U);
    EXPECT_EQ(unchanged->config.watches.size(), 1U);
    EXPECT_THAT(unchanged->warnings,
                testing::Not(testing::Contains(testing::HasSubstr("ignoring"))));
  }
}

TEST(SecuritySettings, FollowTheSchema) {
  const std::vector<Key>& rows = KeysInOrderOfReading();
  const auto row_of = [&rows](const std::string& key) {
    return std::ranges::find(rows, key, &Key::path);
  };
  // These have security words in their names, but replacing them opens no access.
  std::set<std::string> known = {"acl.enable_token_persistence",    "acl.enable_token_replication",
                                 "enable_acl_replication",          "auto_encrypt",
                                 "dns_config.cookie_secret",        "tls.grpc.use_auto_cert",
                                 "tls_prefer_server_cipher_suites", "dns_config.allow_stale"};
  for (const SecuritySetting& setting : SecuritySettings()) {
    EXPECT_TRUE(std::ranges::is_sorted(setting.keys, {}, row_of) ||
                setting.guard == SecuritySetting::kStaysOff)
        << setting.keys[0];
    for (const std::string& key : setting.keys) {
      EXPECT_TRUE(FindKey(key) || FindKey(key.substr(0, key.find('.')))) << key;
      known.insert(key);
    }
  }
  for (const Key& key : ConfigKeys()) {
    if (key.effect == Effect::kNone || known.contains(std::string(key.path))) continue;
    EXPECT_THAT(std::string(key.path),
                testing::Not(testing::ContainsRegex(
                    "acl|token|encrypt|verify|^tls|allow|trust|secret|script|ca_file")))
        << "add Protect to its row in schema_table.cc";
  }
}

}  // namespace
}  // namespace pharos::agent
