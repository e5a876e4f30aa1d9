#include "config/load/consul_settings.h"

#include <gtest/gtest.h>

#include "config/testing/load_texts.h"

namespace pharos::agent {
namespace {

LoadedConfig LoadForConsul(const std::string& text, const Machine& machine = FakeMachine()) {
  return LoadConfig(
             {.hcl = {"data_dir = \"/data\"", text}, .overrides = std::vector<std::string>()},
             machine)
      .value();
}

TEST(ConsulSettings, RetriesAllJoins) {
  const Config config =
      LoadForConsul(R"(start_join = ["a"]  retry_join = ["provider=aws tag_key=a tag_value=b"])")
          .config;
  EXPECT_TRUE(config.gossip.lan.start_join.empty());
  EXPECT_EQ(config.gossip.lan.retry_join,
            (std::vector<std::string>{"a", "provider=aws tag_key=a tag_value=b"}));
}

TEST(ConsulSettings, RemembersMembersInsteadOfAnUnknownProvider) {
  const LoadedConfig loaded = LoadForConsul(R"(retry_join = ["provider=gce tag_value=a", "b"])");
  EXPECT_EQ(loaded.config.gossip.lan.retry_join, std::vector<std::string>{"b"});
  EXPECT_NE(loaded.settings.Find("rejoin_after_leave"), nullptr);
  ASSERT_FALSE(loaded.warnings.empty());
  EXPECT_NE(loaded.warnings[0].find("exec=COMMAND"), std::string::npos);
  EXPECT_EQ(LoadForConsul(R"(retry_join = ["b"])").settings.Find("rejoin_after_leave"), nullptr);
}

TEST(ConsulSettings, AWildcardCoversIpv6IfTheMachineHasIt) {
  const std::string text = R"(client_addr = "0.0.0.0"  addresses { http = "127.0.0.1" })";
  Machine machine = FakeMachine();
  EXPECT_EQ(LoadForConsul(text, machine).config.addresses.dns.size(), 1U);
  machine.interfaces.push_back({.name = "lo", .address = *IpAddress::Parse("::1")});
  EXPECT_EQ(LoadForConsul(text, machine).config.addresses.dns.size(), 2U);
  EXPECT_EQ(LoadForConsul(text, machine).config.addresses.http.size(), 1U);
}

TEST(ConsulSettings, TheLastDefinitionOfAnIdCounts) {
  const Config config =
      LoadForConsul(
          R"(services = [{name = "a", port = 1}, {name = "a", id = "b"}, {Name = "a", port = 2}])")
          .config;
  ASSERT_EQ(config.services.size(), 2U);
  EXPECT_EQ(config.services[1].port, 2);
}

TEST(ConsulSettings, LogFilesKeepTheirNames) {
  EXPECT_EQ(LoadForConsul(R"(log_file = "/log/")").config.log.file.path, "/log/consul.log");
}

}  // namespace
}  // namespace pharos::agent
