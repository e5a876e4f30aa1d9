// What a reload changes, and what waits for a restart.
#include <gmock/gmock.h>

#include <string>

#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

TEST(KeysThatNeedRestart, ListsChangedKeysThatAReloadCannotChange) {
  const auto before = LoadHcl({"data_dir = \"/d\" log_level = \"INFO\" ports { dns = 1 }"});
  const auto after = LoadHcl(
      {"data_dir = \"/d\" log_level = \"WARN\" ports { dns = 2 http = 3 } node_name = \"n\""});
  ASSERT_TRUE(before.ok() && after.ok());
  EXPECT_THAT(KeysThatNeedRestart(*before, *after),
              ElementsAre("node_name", "ports.dns", "ports.http"));
  EXPECT_THAT(KeysThatNeedRestart(*before, *before), IsEmpty());
}

TEST(ReloadedConfig, TakesWhatTheTableMarksAndLeavesTheRest) {
  const auto running = LoadHcl({R"(
    data_dir = "/d" node_name = "n" log_level = "INFO" recursors = ["10.0.0.1"]
    dns_config { max_stale = "1h" only_passing = true node_ttl = "1s" }
    acl { enabled = true default_policy = "deny" tokens { default = "a" } }
    services { name = "old" }
  )"});
  const auto fresh = LoadHcl({R"(
    data_dir = "/e" node_name = "m" log_level = "WARN" domain = "other"
    dns_config { max_stale = "2h" node_ttl = "2s" soa { min_ttl = 3 } threads = 7 }
    acl { tokens { default = "b" agent = "c" } }
    services { name = "new" }
  )"});
  ASSERT_TRUE(running.ok() && fresh.ok()) << running.status() << fresh.status();
  absl::StatusOr<LoadedConfig> next = *running;
  // However often: what waits for a restart goes on waiting, and says so each time.
  for (int i = 0; i < 2; ++i) {
    next = ReloadedConfig(*next, *fresh);
    ASSERT_TRUE(next.ok()) << next.status();
    const Config& config = next->config;
    EXPECT_EQ(config.data_dir, "/d");
    EXPECT_EQ(config.node_name, "n");
    EXPECT_EQ(config.dns.domain, "consul.");
    EXPECT_EQ(config.dns.max_stale, absl::Hours(1));
    EXPECT_EQ(config.dns.threads, 0);
    EXPECT_TRUE(config.acl.enabled && config.acl.deny);
    EXPECT_EQ(config.log.level, LogLevel::kWarn);
    EXPECT_THAT(config.dns.recursors, IsEmpty());
    EXPECT_FALSE(config.dns.only_passing);
    EXPECT_EQ(config.dns.node_ttl, absl::Seconds(2));
    EXPECT_EQ(config.dns.soa.min_ttl_s, 3U);
    EXPECT_EQ(config.acl.default_token, "b");
    EXPECT_EQ(config.acl.agent_token, "c");
    ASSERT_EQ(config.services.size(), 1U);
    EXPECT_EQ(config.services[0].name, "new");
    EXPECT_THAT(KeysThatNeedRestart(*next, *fresh),
                ElementsAre("acl.default_policy", "acl.enabled", "data_dir", "dns_config.max_stale",
                            "dns_config.threads", "domain", "node_name"));
  }
  next = ReloadedConfig(*next, *running);
  ASSERT_TRUE(next.ok());
  EXPECT_THAT(KeysThatNeedRestart(*next, *running), IsEmpty());
}

TEST(ReloadedConfig, RefusesWhatNeedsARestartFirst) {
  const auto running = LoadHcl({"data_dir = \"/d\""});
  const auto fresh =
      LoadHcl({"data_dir = \"/d\" enable_local_script_checks = true "
               "check { name = \"c\" args = [\"true\"] interval = \"1s\" }"});
  ASSERT_TRUE(running.ok() && fresh.ok()) << fresh.status();
  const std::string message(ReloadedConfig(*running, *fresh).status().message());
  EXPECT_THAT(message, HasSubstr("Scripts are disabled on this agent"));
  EXPECT_THAT(message, HasSubstr("until a restart: enable_local_script_checks)"));
}

TEST(ReloadedConfig, LeavesWhatTheMachineGaveAtTheStart) {
  ConfigRequest request;
  request.hcl = {"data_dir = \"/d\" recursors = [\"{{ GetInterfaceIP \\\"eth0\\\" }}\"]"};
  Machine machine = FakeMachine();
  const auto running = LoadConfig(request, machine);
  ASSERT_TRUE(running.ok()) << running.status();
  machine.host_name = "renamed";
  for (InterfaceAddress& interface : machine.interfaces) {
    if (interface.name == "eth0") interface.address = *IpAddress::Parse("10.9.9.9");
  }
  const auto fresh = LoadConfig(request, machine);
  ASSERT_TRUE(fresh.ok()) << fresh.status();
  const auto next = ReloadedConfig(*running, *fresh);
  ASSERT_TRUE(next.ok()) << next.status();
  EXPECT_EQ(next->config.node_name, running->config.node_name);
  EXPECT_EQ(next->config.advertise_addr.ToString(), running->config.advertise_addr.ToString());
  ASSERT_EQ(next->config.dns.recursors.size(), 1U);
  EXPECT_THAT(next->config.dns.recursors[0].ToString(), HasSubstr("10.9.9.9"));
}

}  // namespace
}  // namespace pharos::agent
