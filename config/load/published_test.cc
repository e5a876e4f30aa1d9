// Configurations in the manner of those that people publish: of Ansible roles, Helm charts,
// Terraform modules, Vagrant guides and tutorials, old and new. Each loads, or is refused for a
// reason that helps.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include "absl/strings/str_join.h"
#include "config/load/load.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;

// NOLINTNEXTLINE(misc-unused-using-decls): the linter does not see a literal as a use.
using std::string_literals::operator""s;

Machine PublishedMachine() {
  return {.host_name = "vm-1",
          .interfaces = {
              {.name = "lo", .address = *IpAddress::Parse("127.0.0.1"), .prefix_bits = 8},
              {.name = "eth0",
               .address = *IpAddress::Parse("10.0.2.15"),
               .prefix_bits = 24,
               .default_route = true},
          }};
}

absl::StatusOr<LoadedConfig> LoadFile(const std::string& name, const std::string& text) {
  std::string folder = testing::TempDir() + "pharos-published-XXXXXX";
  EXPECT_NE(mkdtemp(folder.data()), nullptr);
  std::ofstream(folder + "/" + name, std::ios::binary) << text;
  ConfigRequest request;
  request.paths = {folder};
  auto loaded = LoadConfig(request, PublishedMachine());
  std::filesystem::remove_all(folder);
  return loaded;
}

TEST(PublishedConfigurations, Load) {
  const struct {
    std::string_view shows, name;
    std::string text;
    // Parts of what is told of it (warnings and keys without effect); empty: nothing is.
    std::vector<std::string> told;
  } kRows[] = {
      {"a client of an Ansible role",
       "config.json",
       R"({"addresses":{"dns":"127.0.0.1","http":"127.0.0.1"},"bind_addr":"10.0.2.15",
           "advertise_addr":"10.0.2.15","client_addr":"127.0.0.1","datacenter":"dc1",
           "data_dir":"/var/consul","disable_update_check":false,"enable_local_script_checks":false,
           "enable_script_checks":false,"log_file":"/var/log/consul/consul.log","log_level":"INFO",
           "node_name":"app1","performance":{"leave_drain_time":"5s","raft_multiplier":1,
           "rpc_hold_timeout":"7s"},"ports":{"dns":8600,"http":8500,"server":8300},
           "raft_protocol":3,"retry_interval":"30s","retry_join":["10.0.2.11","10.0.2.12"],
           "retry_max":0,"server":false,"translate_wan_addrs":false,"ui_config":{"enabled":false},
           "verify_incoming":false,"verify_outgoing":false,"verify_server_hostname":false})",
       {"disable_update_check, performance.leave_drain_time, raft_protocol"}},
      {"remote execution turned off",
       "hardening.json",
       R"({"data_dir":"/opt/consul","disable_remote_exec":true,"disable_anonymous_signature":true})",
       {}},
      {"keys of caches and of the snapshot agent",
       "extra.hcl",
       R"(data_dir = "/opt/consul"
          cache { entry_fetch_max_burst = 10 entry_fetch_rate = 0.5 }
          snapshot_agent { snapshot { interval = "1h" retain = 24 } })",
       {"cache.entry_fetch_max_burst, cache.entry_fetch_rate, snapshot_agent"}},
      {"what a Terraform module's script writes",
       "default.json",
       R"({"advertise_addr":"10.0.2.15","bind_addr":"10.0.2.15","client_addr":"0.0.0.0",
           "data_dir":"/opt/consul/data","datacenter":"us-east-1","node_name":"i-0abc","server":true,
           "bootstrap_expect":3,"autopilot":{"cleanup_dead_servers":true,
           "last_contact_threshold":"200ms","max_trailing_logs":250,"redundancy_zone_tag":"az",
           "server_stabilization_time":"10s","disable_upgrade_migration":false,
           "upgrade_version_tag":""},"telemetry":{"disable_compat_1.9":true},"ui":true})",
       {"expecting 3 servers", "autopilot.redundancy_zone_tag"}},
      {"a server of the deployment guide",
       "consul.hcl",
       R"(datacenter = "dc1"  server = true
          data_dir = "/opt/consul"
          encrypt = "h0xQpZKPQ8m96WDugYLUl6FFdx1uJkEiXTU/LlanSwA="
          verify_incoming = true  verify_outgoing = true  verify_server_hostname = true
          ca_file = "/etc/consul.d/consul-agent-ca.pem"
          cert_file = "/etc/consul.d/dc1-server-consul-0.pem"
          key_file = "/etc/consul.d/dc1-server-consul-0-key.pem"
          auto_encrypt { allow_tls = true }
          acl { enabled = true  default_policy = "deny"  enable_token_persistence = true }
          performance { raft_multiplier = 1 }
          retry_join = ["10.0.2.11"])",
       {}},
      {"its client",
       "consul.hcl",
       R"(data_dir = "/opt/consul"
          tls { defaults { ca_file = "/etc/consul.d/ca.pem" verify_outgoing = true } }
          auto_encrypt = { tls = true }
          retry_join = ["server.example"])",
       {}},
      {"the configuration of a Helm chart",
       "server.json",
       R"({"bind_addr":"0.0.0.0","bootstrap_expect":1,"client_addr":"0.0.0.0",
           "connect":{"enabled":true},"datacenter":"dc1","data_dir":"/consul/data","domain":"consul",
           "limits":{"request_limits":{"mode":"disabled","read_rate":-1,"write_rate":-1}},
           "ports":{"grpc":8502,"grpc_tls":-1,"serf_lan":8301},"recursors":[],
           "retry_join":["consul-server.default.svc:8301"],"server":true,
           "enable_debug":false,"leave_on_terminate":true,
           "autopilot":{"min_quorum":0,"disable_upgrade_migration":true}})",
       {"same as Bootstrap mode", "connect"}},
      {"addresses by network",
       "bind.json",
       R"({"data_dir":"/var/lib/consul","server":true,
           "bind_addr":"{{ GetPrivateInterfaces | include \"network\" \"10.0.0.0/8\" | attr \"address\" }}",
           "client_addr":"127.0.0.1 {{ GetInterfaceIP `eth0` }}",
           "retry_join":["{{ GetPrivateIP }}"]})",
       {}},
      {"a service for a mesh",
       "web.hcl",
       R"(data_dir = "/opt/consul"
          service {
            name = "web"  port = 9090
            connect { sidecar_service { proxy {
              upstreams = [{ destination_name = "api" local_bind_port = 5000 }] } } }
            check { http = "http://127.0.0.1:9090/health" interval = "10s" }
          })",
       {}},
      {"numbers of a spreadsheet",
       "services.json",
       R"({"data_dir":"d","services":[{"name":"web","port":8080.0,"weights":{"passing":10.0,
           "warning":1.0},"checks":[{"ttl":"30s","success_before_passing":2.0}]}]})",
       {}},
      {"comments and a last comma",
       "commented.json",
       "{\n  // the node\n  \"data_dir\": \"/var/consul\", # big disk\n  \"server\": false,\n}\n",
       {}},
      {"UTF-16 of Windows",
       "win.json",
       "\xff\xfe{\0\"\0d\0a\0t\0a\0_\0d\0i\0r\0\"\0:\0\"\0d\0\"\0}\0"s,
       {}},
      {"line ends of an old editor",
       "mac.hcl",
       "# the shop\rdata_dir = \"/d\"\rservice { name = \"shop\" port = 80 }\r",
       {}},
      {"fields as the HTTP API names them",
       "api.json",
       R"({"data_dir":"d","service":{"ID":"r1","Name":"redis","Port":6379,"EnableTagOverride":false,
           "Check":{"DeregisterCriticalServiceAfter":"90m","TCP":"localhost:6379","Interval":"10s",
           "Timeout":"1s"}}})",
       {}},
      {"ACLs in their old spelling",
       "acl.json",
       R"({"data_dir":"d","acl_datacenter":"dc1","acl_master_token":"398073a8","acl_token":"anonymous",
           "acl_default_policy":"deny","acl_down_policy":"extend-cache"})",
       {}},
      {"metrics to a collector",
       "metrics.hcl",
       R"(data_dir = "d" telemetry { statsite_address = "127.0.0.1:8125" disable_hostname = true
          prometheus_retention_time = "60s" })",
       {"telemetry.statsite_address has no effect: metrics are not pushed",
        "telemetry.prometheus_retention_time"}},
      {"a server that is only to be read from",
       "replica.hcl",
       R"(data_dir = "d" server = true read_replica = true)",
       {"read_replica has no effect: this server is a voter"}},
      {"a watch",
       "watch.json",
       R"({"data_dir":"d","watches":[{"type":"service","service":"web","handler":"/usr/bin/reload"}]})",
       {}},
  };
  for (const auto& row : kRows) {
    const auto loaded = LoadFile(std::string(row.name), row.text);
    ASSERT_TRUE(loaded.ok()) << row.shows << ": " << loaded.status();
    const std::string told =
        absl::StrJoin(loaded->warnings, "\n") + "\n" + absl::StrJoin(loaded->no_effect_keys, ", ");
    if (row.told.empty()) {
      EXPECT_EQ(told, "\n") << row.shows;
    }
    for (const std::string& part : row.told) EXPECT_THAT(told, HasSubstr(part)) << row.shows;
  }
}

TEST(PublishedConfigurations, AreRefusedWithWhatHelps) {
  const struct {
    std::string_view shows, name, text;
    std::vector<std::string> said;  // All of it, without the file's folder.
  } kRows[] = {
      {"a script of Consul 0.7",
       "check.json",
       R"({"data_dir":"d","check":{"name":"memory","script":"/opt/check_mem.sh 80","interval":"10s"}})",
       {"check.json:1:42: checks[0].script was removed in Consul 1.1; use args = [\"sh\", \"-c\", "
        "\"/opt/check_mem.sh 80\"] and enable_local_script_checks = true"}},
      {"the same of a service",
       "web.json",
       R"({"data_dir":"d","service":{"name":"web","check":{"script":"curl localhost","interval":"5s"}}})",
       {"web.json:1:50: services[0].checks[0].script was removed in Consul 1.1; use args = "
        "[\"sh\", "
        "\"-c\", \"curl localhost\"] and enable_local_script_checks = true"}},
      {"ports and addresses of RPC",
       "rpc.json",
       R"({"data_dir":"d","ports":{"rpc":8400},"addresses":{"rpc":"0.0.0.0"}})",
       {"rpc.json:1:26: ports.rpc was removed in Consul 0.8; it has no replacement; delete the "
        "line",
        "rpc.json:1:51: addresses.rpc was removed in Consul 0.8; it has no replacement; delete the "
        "line"}},
      {"top-level keys of 0.7",
       "old.json",
       R"({"data_dir":"d","recursor":"8.8.8.8","statsd_addr":"127.0.0.1:8125",
"http_api_response_headers":{"Access-Control-Allow-Origin":"*"},"atlas_token":"x",
"advertise_addrs":{"serf_lan":"10.0.2.15:8301"},"retry_join_ec2":{"tag_key":"role"}})",
       // NOLINTNEXTLINE(bugprone-suspicious-missing-comma): long messages take two lines.
       {"old.json:1:17: recursor was removed in Consul 1.0; use recursors, a list: recursors = "
        "[\"10.0.0.2\"]",
        "old.json:1:38: statsd_addr was removed in Consul 1.0; use telemetry.statsd_address",
        "old.json:2:1: http_api_response_headers was removed in Consul 1.0; use "
        "http_config.response_headers",
        "old.json:2:65: atlas_token was removed in Consul 1.0; it has no replacement; delete the "
        "line",
        "old.json:3:1: advertise_addrs was removed in Consul 1.0; use advertise_addr, "
        "advertise_addr_wan and ports",
        "old.json:3:49: retry_join_ec2 was removed in Consul 1.0; use retry_join = "
        "[\"provider=aws tag_key=KEY tag_value=VALUE\"]"}},
      {"servers found at a cloud that is not known",
       "cloud.hcl",
       R"(data_dir = "d" retry_join = ["provider=gce tag_value=consul"])",
       {"cloud.hcl:1:29: retry_join: provider \"gce\" is not supported; expected aws or k8s, or "
        "exec=COMMAND with a command that prints the addresses"}},
      {"a template of Ansible as it stands",
       "config.json",
       "{\n  \"data_dir\": \"d\",\n  \"bootstrap_expect\": {{ groups['consul'] | length }}\n}",
       {"config.json:3:24: {{ groups['consul'] | length }} looks like a template placeholder that "
        "was "
        "not filled in; render the file first, e.g. with envsubst"}},
      {"one of Terraform",
       "main.hcl",
       "data_dir = \"d\"\nserver = ${is_server}\n",
       {"main.hcl:2:10: ${is_server} looks like a template placeholder that was not filled in; "
        "render "
        "the file first, e.g. with envsubst"}},
      {"the command line's words",
       "flags.hcl",
       R"(data_dir = "d" bind = "10.0.2.15" node = "a")",
       {"flags.hcl:1:16: bind is not a configuration key; use bind_addr",
        "flags.hcl:1:35: node is not a configuration key; use node_name"}},
      {"a registration of the HTTP API",
       "redis.json",
       R"({"Name":"redis","Port":6379})",
       {"redis.json:1:2: Name is not a configuration key; it belongs in a service definition: "
        "service { name = ...  port = ... }",
        "redis.json:1:17: Port is not a configuration key; it belongs in a service definition: "
        "service { name = ...  port = ... }",
        "data_dir cannot be empty"}},
      {"slips of the finger",
       "slips.hcl",
       "data_dir = \"d\"\nbootstrapExpect = 3\nretry-join = []\ndns_config { recursors = [] }\n",
       {"slips.hcl:2:1: invalid config key bootstrapExpect; did you mean bootstrap_expect?",
        "slips.hcl:3:1: invalid config key retry-join; did you mean retry_join?",
        "slips.hcl:4:14: invalid config key dns_config.recursors; did you mean recursors?"}},
      {"an interface for an address",
       "vagrant.hcl",
       R"(data_dir = "d" bind_addr = "eth0" client_addr = "127.0.0.1 eth9")",
       {"vagrant.hcl:1:28: bind_addr: invalid ip address: eth0 (to use an interface's address, "
        "write {{ GetInterfaceIP `eth0` }})",
        "vagrant.hcl:1:49: client_addr: invalid ip address: eth9"}},
      {"an interval without a unit, which is all that is wrong with the check",
       "seconds.json",
       R"({"data_dir":"d","service":{"name":"web","checks":[{"http":"http://localhost","interval":10},
{"tcp":"localhost:80","interval":"10"}]}})",
       {"seconds.json:1:89: 'services[0].checks[0].interval' expected type 'string', got "
        "unconvertible type 'int' (a duration is a string such as \"10s\")",
        "seconds.json:2:34: services[0].checks[1].interval: invalid duration: \"10\": time: "
        "missing "
        "unit in duration \"10\""}},
      {"a text for a number",
       "quoted.json",
       R"({"data_dir":"d","ports":{"dns":"53"},"server":"true"})",
       {"quoted.json:1:32: 'ports.dns' expected type 'int', got unconvertible type 'string'",
        "quoted.json:1:47: 'server' expected type 'bool', got unconvertible type 'string'"}},
      {"quotes within quotes",
       "bind.hcl",
       "data_dir = \"d\"\nbind_addr = \"{{ GetInterfaceIP \"eth0\" }}\"\n",
       {"bind.hcl:2:33: a quote inside {{ }} ends the string; escape it as \\\""}},
  };
  for (const auto& row : kRows) {
    const auto loaded = LoadFile(std::string(row.name), std::string(row.text));
    ASSERT_FALSE(loaded.ok()) << row.shows;
    std::string got(loaded.status().message());
    for (const std::string& said : row.said) EXPECT_THAT(got, HasSubstr(said)) << row.shows;
    const auto lines = static_cast<size_t>(std::count(got.begin(), got.end(), '\n'));
    EXPECT_EQ(lines, row.said.size() == 1 ? 0 : row.said.size()) << row.shows << ": " << got;
  }
}

}  // namespace
}  // namespace pharos::agent
