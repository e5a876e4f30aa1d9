#include "cli/setup/resolver_setup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

std::optional<std::string> NoFile(const std::string&) { return std::nullopt; }

TEST(WithoutAgent, RestoresTheNameServersAndKeepsLaterEdits) {
  const std::string before = "nameserver 10.0.0.1\nnameserver 10.0.0.2\n";
  const auto plan =
      PlanResolver({.domain = "consul", .dns_address = "127.0.0.1", .resolv_conf = before}, NoFile);
  ASSERT_TRUE(plan.ok()) << plan.status();
  const std::string& written = plan->files.back().content;
  EXPECT_EQ(WithoutAgent(written + "search a", written, before), before + "search a\n");
  EXPECT_EQ(WithoutAgent(written + "nameserver 10.0.0.2\n", written, before), before);
  EXPECT_EQ(WithoutAgent("nameserver 10.9.9.9\n", written, before), "nameserver 10.9.9.9\n");
}

TEST(DetectResolver, KnowsWhoAnswersTheMachinesPrograms) {
  const struct {
    std::string resolv_conf, holder;
    ResolverKind want;
  } kRows[] = {
      {"nameserver 127.0.0.53\noptions edns0\n", "", ResolverKind::kResolved},
      {"# x\nnameserver\t127.0.0.1\n", "dnsmasq (pid 1)", ResolverKind::kDnsmasq},
      {"nameserver ::1\n", "unbound (pid 1)", ResolverKind::kUnbound},
      {"", "named (pid 1)", ResolverKind::kBind},
      {"nameserver 10.0.0.53\nnameserver 127.0.0.1\n", "dnsmasq (pid 1)", ResolverKind::kPlain},
      {"", "", ResolverKind::kPlain},
  };
  for (const auto& row : kRows) {
    const auto got = DetectResolver(row.resolv_conf, row.holder);
    ASSERT_TRUE(got.ok()) << got.status();
    EXPECT_EQ(*got, row.want) << row.resolv_conf;
  }
  EXPECT_THAT(
      std::string(DetectResolver("nameserver 127.0.0.1", "kresd (pid 1)").status().message()),
      HasSubstr("is kresd, which this command cannot configure"));
}

TEST(PlanResolver, MakesTheAgentTheResolverOfAMachineWithoutOne) {
  const auto plan =
      PlanResolver({.kind = ResolverKind::kPlain,
                    .domain = "consul",
                    .dns_address = "127.0.0.1",
                    .dns_port = 8600,
                    .resolv_conf = "search lan\nnameserver 10.0.0.53\nnameserver ::1\n"},
                   NoFile);
  ASSERT_TRUE(plan.ok());
  EXPECT_THAT(plan->files[0].content,
              HasSubstr("ports { dns = 53  dns_alt = 8600 }\nrecursors = [\"10.0.0.53\"]\n"));
  EXPECT_EQ(plan->files[1].path, "/etc/resolv.conf");
  EXPECT_THAT(plan->files[1].content, HasSubstr("nameserver 127.0.0.1\nsearch lan\n"));
  EXPECT_THAT(plan->units, ElementsAre("pharos"));
}

TEST(PlanResolver, AddsToTheFilesOfBind) {
  const ResolverSituation situation = {.kind = ResolverKind::kBind,
                                       .domain = "consul",
                                       .dns_address = "127.0.0.1",
                                       .dns_port = 8600,
                                       .resolv_conf = ""};
  const auto read = [](const std::string& path) -> std::optional<std::string> {
    return path.ends_with("options") ? "options {\n\tdnssec-validation auto;\n};\n" : "// mine";
  };
  const auto plan = PlanResolver(situation, read);
  ASSERT_TRUE(plan.ok());
  EXPECT_THAT(plan->files[0].content, HasSubstr("// mine\n// Written by"));
  EXPECT_THAT(plan->files[0].content, HasSubstr("forwarders { 127.0.0.1 port 8600; };"));
  EXPECT_THAT(plan->files[1].content,
              HasSubstr("options {\n\tvalidate-except { \"consul\"; };\n\tdnssec-validation"));
  EXPECT_FALSE(PlanResolver(situation, NoFile).ok());
}

TEST(ResolverSetup, ReplacesTheAgentOnlyWhereItIsTheOnlyNameServer) {
  EXPECT_EQ(WithRecursorsInstead("nameserver ::1\nsearch a\n", {"::1"}, {"10.0.0.53"}),
            "search a\nnameserver 10.0.0.53\n");
  const std::string two = "nameserver ::1\nnameserver 10.0.0.2\n";
  EXPECT_EQ(WithRecursorsInstead(two, {"::1"}, {"10.0.0.53"}), two);
}

}  // namespace
}  // namespace pharos::agent
