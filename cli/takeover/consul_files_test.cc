#include "cli/takeover/consul_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <filesystem>

#include "absl/cleanup/cleanup.h"
#include "base/files/file.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;

// With the fields of Consul 1.21's structs.NodeService and structs.CheckType.
constexpr char kStoredService[] = R"({"Token": "secret", "Source": "remote",
  "LocallyRegisteredAsSidecar": true, "Service": {"Kind": "connect-proxy", "ID": "web-1-proxy",
  "Service": "web-proxy", "Tags": null, "Address": "", "Meta": {"empty": ""}, "Port": 21000,
  "SocketPath": "", "Weights": {"Passing": 5, "Warning": 0}, "EnableTagOverride": false,
  "Locality": {"Region": "r", "Zone": "z"}, "Proxy": {"DestinationServiceName": "web", "Mode": "",
  "MeshGateway": {}, "Expose": {}, "AccessLogs": {}}, "Connect": {}, "PeerName": "",
  "CreateIndex": 0, "ModifyIndex": 0}})";
constexpr char kStoredCheck[] = R"({"Token": "secret", "Source": "remote", "Check": {"Node": "n",
  "CheckID": "ping", "Name": "Ping", "Status": "critical", "Notes": "", "Output": "",
  "ServiceID": "web-1", "ServiceName": "web", "ServiceTags": null, "Type": "h2ping",
  "Interval": "10s", "Timeout": "", "ExposedPort": 0, "Definition": {}, "CreateIndex": 0},
  "ChkType": {"CheckID": "", "Name": "", "Status": "", "Notes": "", "ScriptArgs": null, "HTTP": "",
  "H2PING": "localhost:1", "H2PingUseTLS": false, "Header": null, "Method": "", "Body": "",
  "DisableRedirects": false, "TCP": "", "TCPUseTLS": false, "UDP": "", "Interval": 10000000000,
  "AliasNode": "", "AliasService": "", "DockerContainerID": "", "Shell": "", "GRPC": "",
  "GRPCUseTLS": false, "OSService": "", "TLSServerName": "", "TLSSkipVerify": false, "Timeout": 0,
  "TTL": 0, "SuccessBeforePassing": 0, "FailuresBeforeWarning": 2, "FailuresBeforeCritical": 3,
  "ProxyHTTP": "", "ProxyGRPC": "", "DeregisterCriticalServiceAfter": 0, "OutputMaxSize": 4096}})";

TEST(ConsulFiles, ReadsThoseOfCurrentVersions) {
  AgentState state;
  ASSERT_EQ(ParseConsulFile("services", kStoredService, state), absl::OkStatus());
  ASSERT_EQ(ParseConsulFile("checks", kStoredCheck, state), absl::OkStatus());
  const ServiceDefinition& service = state.services.at("web-1-proxy");
  EXPECT_EQ(service.token, "secret");
  EXPECT_TRUE(service.is_sidecar);
  EXPECT_EQ(service.weight_warning, 0);
  EXPECT_EQ(service.locality.zone, "z");
  EXPECT_EQ(service.meta.size(), 1);
  const CheckDefinition& check = state.checks.at("ping");
  EXPECT_EQ(check.service_id, "web-1");
  EXPECT_EQ(check.interval, absl::Seconds(10));
  EXPECT_EQ(check.failures_before_warning, 2);
  EXPECT_FALSE(check.h2ping_use_tls);
}

TEST(ConsulFiles, RefusesAnUnknownFieldOnlyIfItIsSet) {
  AgentState state;
  EXPECT_EQ(ParseConsulFile("services", R"({"Service": {"Service": "a", "New": ""}})", state),
            absl::OkStatus());
  EXPECT_THAT(
      ParseConsulFile("services", R"({"Service": {"Service": "a", "New": 1}})", state).ToString(),
      HasSubstr("New"));
}

TEST(ConsulFiles, RewritesOnlyWhatHasChanged) {
  Config config;
  config.data_dir = testing::TempDir() + "pharos-consul-" + std::to_string(getpid());
  const absl::Cleanup remove = [&] { std::filesystem::remove_all(config.data_dir); };
  const std::string service = config.data_dir + "/services/sha256",
                    check = config.data_dir + "/checks/sha256";
  for (const auto& [path, text] :
       {std::pair<std::string, std::string>(service, kStoredService), {check, kStoredCheck}}) {
    std::filesystem::create_directories(std::filesystem::path(path).parent_path());
    ASSERT_EQ(ReplaceFile(path, text), absl::OkStatus());
  }
  AgentState state = ReadConsulState(config).value();
  state.checks.at("ping").interval = absl::Seconds(5);
  state.maintenance[""] = "upgrade";
  ASSERT_EQ(WriteConsulState(config, state), absl::OkStatus());
  EXPECT_EQ(ReadFile(service, 4096).value(), kStoredService);
  EXPECT_FALSE(Exists(check));
  const AgentState read = ReadConsulState(config).value();
  EXPECT_EQ(read.checks, state.checks);
  EXPECT_EQ(read.maintenance, state.maintenance);
}

}  // namespace
}  // namespace pharos::agent
