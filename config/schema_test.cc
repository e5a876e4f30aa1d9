#include "config/schema.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <string>

#include "config/config.h"
#include "config/merge.h"
#include "config/repeated_keys.h"
#include "config/syntax/hcl.h"

namespace pharos::agent {
namespace {

Value ReadTree(std::string_view hcl) {
  absl::StatusOr<Value> tree = ReadHcl(hcl, "f", 0);
  EXPECT_TRUE(tree.ok()) << tree.status();
  if (!tree.ok()) return Value::Map({});
  const SourceNames names = {"f"};
  Problems problems(names);
  ResolveRepeatedKeys(*tree, Joined::kBlocksAndLists, problems);
  return *std::move(tree);
}

std::string Check(std::string_view hcl) {
  const SourceNames names = {"f"};
  Problems problems(names);
  CheckAgainstSchema(ReadTree(hcl), problems);
  return std::string(problems.ToStatus().message());
}

TEST(ConfigKeys, AreSortedAndNoKeyIsAGroup) {
  const std::span<const Key> keys = ConfigKeys();
  for (size_t i = 1; i < keys.size(); ++i) EXPECT_LT(keys[i - 1].path, keys[i].path);
  for (const Key& key : keys) {
    const std::string prefix = std::string(key.path) + ".";
    for (const Key& other : keys) EXPECT_FALSE(other.path.starts_with(prefix)) << prefix;
  }
}

TEST(CheckAgainstSchema, SpeaksConsulsWords) {
  const struct {
    std::string_view shows, hcl, want;
  } kRows[] = {
      {"nothing wrong", "server = true ports { dns = 1 }", ""},
      {"an unknown key and its neighbour", "\nui_confg { enabled = true }",
       "f:2:1: invalid config key ui_confg; did you mean ui_config?"},
      {"an unknown key in a group", "ports { htpp = 1 }",
       "f:1:9: invalid config key ports.htpp; did you mean ports.http?"},
      {"a key in the wrong place", "node_ttl = \"5s\"",
       "f:1:1: invalid config key node_ttl; did you mean dns_config.node_ttl?"},
      {"a key like none", "zzzzzz = 1", "f:1:1: invalid config key zzzzzz"},
      {"text for a bool", "server = \"true\"",
       "f:1:10: 'server' expected type 'bool', got unconvertible type 'string'"},
      {"a number for a text", "node_name = 5",
       "f:1:13: 'node_name' expected type 'string', got unconvertible type 'int'"},
      {"text for a port", "ports { http = \"8500\" }",
       "f:1:16: 'ports.http' expected type 'int', got unconvertible type 'string'"},
      {"a float for an int", "retry_max = 1.5",
       "f:1:13: 'retry_max' expected type 'int', got unconvertible type 'float64'"},
      {"a whole float is an int", "retry_max = 1.0", ""},
      {"an int is a float", "limits { rpc_rate = -1 }", ""},
      {"a placeholder for a port", "ports { https = \"${HTTPS_PORT}\" }",
       "f:1:17: 'ports.https' expected type 'int', got unconvertible type 'string' (${HTTPS_PORT} "
       "looks like a template placeholder that was not filled in; render the file first, e.g. with "
       "envsubst)"},
      {"a port beyond the range", "ports { http = 99999 }",
       "f:1:16: ports.http: invalid port: 99999"},
      {"a port turned off", "ports { http = -1 }", ""},
      {"an unknown unit", "dns_config { node_ttl = \"5x\" }",
       "f:1:25: dns_config.node_ttl: invalid duration: \"5x\": time: unknown unit \"x\" in "
       "duration "
       "\"5x\""},
      {"a bare number as duration", "dns_config { node_ttl = 5 }",
       "f:1:25: 'dns_config.node_ttl' expected type 'string', got unconvertible type 'int' (a "
       "duration is a string such as \"10s\")"},
      {"a duration in a map", "dns_config { service_ttl { web = \"x\" } }",
       "f:1:34: dns_config.service_ttl[web]: invalid duration: \"x\": time: invalid duration "
       "\"x\""},
      {"text for a list", "recursors = \"1.1.1.1\"",
       "f:1:13: 'recursors': source data must be an array or slice, got string"},
      {"a number in a list", "recursors = [\"1.1.1.1\", 2]",
       "f:1:25: 'recursors[1]' expected type 'string', got unconvertible type 'int'"},
      {"text for a group", "ports = \"x\"", "f:1:9: 'ports' expected a map, got 'string'"},
      {"a group twice", "ports { dns = 1 }\nports { http = 1 }",
       "f:1:7: 'ports' expected a map, got 'slice'"},
      {"text for a service", "service = \"x\"", "f:1:11: 'service' expected a map, got 'string'"},
      {"what is not looked into",
       "connect { enabled = \"maybe\" any { thing = [1] } } segments = 5", ""},
      {"all problems at once", "a1b2c3 = 1\nserver = 1",
       "2 errors occurred:\n  * f:1:1: invalid config key a1b2c3\n  * f:2:10: 'server' expected "
       "type "
       "'bool', got unconvertible type 'int'"},
  };
  for (const auto& row : kRows) EXPECT_EQ(Check(row.hcl), row.want) << row.shows;
}

TEST(CheckAgainstSchema, ListsNoMoreThanTwentyProblems) {
  std::string hcl;
  for (int i = 0; i < 25; ++i) hcl += "zzzz" + std::to_string(i) + "zzzz = 1\n";
  const std::string got = Check(hcl);
  EXPECT_TRUE(got.starts_with("25 errors occurred:")) << got;
  EXPECT_TRUE(got.ends_with("\n  and 5 more")) << got;
  EXPECT_EQ(std::count(got.begin(), got.end(), '*'), 20);
}

TEST(CheckAgainstSchema, PutsEveryServiceIntoOneList) {
  const SourceNames names = {"f"};
  Problems problems(names);
  const Value got = CheckAgainstSchema(
      ReadTree("service { name = \"c\" } service { name = \"d\" }\n"
               "services = [{ name = \"a\" }, { name = \"b\" }]\ncheck { name = \"x\" }"),
      problems);
  EXPECT_TRUE(problems.ToStatus().ok()) << problems.ToStatus();
  std::string order;
  for (const Value& service : got.Find("services")->list) order += service.Find("name")->text;
  EXPECT_EQ(order, "abcd");
  EXPECT_EQ(got.Find("service"), nullptr);
  EXPECT_EQ(got.Find("checks")->list.size(), 1U);
}

TEST(Merge, LaysLaterOverEarlier) {
  const struct {
    std::string_view shows, earlier, later, want;
  } kRows[] = {
      {"later scalars win", "a = 1 b = 2", "a = 3", "a = 3 b = 2"},
      {"lists are joined", "a = [1, 2]", "a = [2, 3]", "a = [1, 2, 2, 3]"},
      {"maps are merged key by key", "p { a = 1 b { x = 1 } }", "p { c = 2 b { y = 1 } }",
       "p { a = 1 b { x = 1 y = 1 } c = 2 }"},
  };
  for (const auto& row : kRows) {
    EXPECT_TRUE(SameContent(Merge(ReadTree(row.earlier), ReadTree(row.later)), ReadTree(row.want)))
        << row.shows;
  }
}

// Other versions read these words from data_dir/guards.
TEST(Guards, KeepTheirStoredWords) {
  Config config;
  config.server = true;
  config.bind_addr = *IpAddress::Parse("127.0.0.1");
  config.ports.http = config.ports.https = config.ports.grpc = config.ports.grpc_tls = -1;
  config.acl.enabled = config.acl.deny = config.keys.lists_need_permission = true;
  config.http.allow_write_http_from = {"10.2.0.0/16", "10.1.0.0/16"};
  config.http.block_endpoints = {"/v1/kv", "/v1/txn"};
  config.http.unix_mode = "600";
  config.cluster.tls.cert_file = config.cluster.tls.key_file = "server.pem";
  config.cluster.verify_incoming = config.cluster.verify_server_hostname = true;
  config.gossip.lan.allowed = config.gossip.wan.allowed = {*Cidr::Parse("10.0.0.0/8")};
  std::set<std::string> want = {
      "api: ACLs deny by default",   "api: allow_write_http_from 10.1.0.0/16 10.2.0.0/16",
      "api: block_endpoints /v1/kv", "api: block_endpoints /v1/txn",
      "api: enable_key_list_policy", "api: enable_script_checks is off",
      "api: unix_sockets.mode 600"};
  for (const std::string listener : {"http", "https", "grpc", "grpc_tls"}) {
    for (const char* words : {" is off", " requires a client certificate", " has no TCP port",
                              " is local", " has no wildcard address"})
      want.insert("api: " + listener + words);
  }
  Config client = config;
  client.server = false;
  EXPECT_EQ(GuardsOf(client, /*has_keyring=*/true), want);

  for (const std::string words :
       {"local", "no wildcard address", "certificate", "verify_incoming", "verify_server_hostname",
        "serf_lan_allowed_cidrs", "serf_wan_allowed_cidrs"})
    want.insert("server port: " + words);
  EXPECT_EQ(GuardsOf(config, /*has_keyring=*/false), want);
  want.insert("server port: gossip key");
  EXPECT_EQ(GuardsOf(config, /*has_keyring=*/true), want);
}

}  // namespace
}  // namespace pharos::agent
