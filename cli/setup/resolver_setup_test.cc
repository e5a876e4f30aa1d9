#include "cli/setup/resolver_setup.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/setup/resolver_probe.h"

namespace pharos::agent {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

constexpr char kDropIns[] = "/etc/systemd/resolved.conf.d/";
constexpr char kRecursors[] = "/etc/pharos.d/00-recursors.hcl";
constexpr char kAnchor[] = "7 13 2 ABCDEF";

ResolverSituation MachineWith(ResolverKind kind, ResolverFiles files,
                              std::vector<std::string> anchors = {}) {
  return {.kind = kind,
          .domain = "consul",
          .dns_address = "127.0.0.1",
          .anchors = std::move(anchors),
          .files = std::move(files),
          .resolver = *ParseSocketAddress("127.0.0.1", 53)};
}

// The files that the plan writes.
ResolverFiles Planned(const ResolverSituation& situation) {
  const auto plan = PlanResolver(situation);
  EXPECT_TRUE(plan.ok()) << plan.status();
  ResolverFiles files;
  for (const FileChange& file : plan.value_or(ResolverPlan()).files)
    files[file.path] = file.content;
  return files;
}

std::string RefusalOf(const ResolverSituation& situation) {
  return std::string(PlanResolver(situation).status().message());
}

TEST(WithoutAgent, RestoresTheNameServersAndKeepsLaterEdits) {
  const std::string before = "nameserver 10.0.0.1\nnameserver 10.0.0.2\n";
  const std::string written =
      Planned(MachineWith(ResolverKind::kPlain, {{kResolvConf, before}}))[kResolvConf];
  EXPECT_EQ(WithoutAgent(written + "search a", written, before), before + "search a\n");
  EXPECT_EQ(WithoutAgent(written + "nameserver 10.0.0.2\n", written, before), before);
  EXPECT_EQ(WithoutAgent("nameserver 10.9.9.9\n", written, before), "nameserver 10.9.9.9\n");
}

TEST(PlanResolver, AddsNoPlainRecursorBesideOneOverTls) {
  for (ResolverSituation machine :
       {MachineWith(ResolverKind::kPlain, {{kResolvConf, "nameserver 10.0.0.1\n"}}),
        MachineWith(ResolverKind::kResolved,
                    {{"/etc/systemd/resolved.conf", "[Resolve]\nDNS=10.0.0.1\n"}})}) {
    machine.has_tls_recursor = true;
    for (const auto& [path, text] : Planned(machine)) EXPECT_THAT(text, Not(HasSubstr("10.0.0.1")));
    EXPECT_THAT(PlanResolver(machine)->warnings, ElementsAre(HasSubstr("over TLS")));
  }
}

TEST(PlanResolver, DoesNotForwardZonesThatWouldComeBack) {
  for (ResolverSituation machine :
       {MachineWith(ResolverKind::kPlain, {{kResolvConf, "nameserver 10.0.0.1\n"}}),
        MachineWith(ResolverKind::kResolved,
                    {{"/etc/systemd/resolved.conf", "[Resolve]\nDNS=10.0.0.1\n"}})}) {
    const char* const path = machine.kind == ResolverKind::kPlain ? kAgentAsResolver : kRecursors;
    EXPECT_THAT(PlanResolver(machine)->recursors, ElementsAre("10.0.0.1"));
    EXPECT_THAT(Planned(machine)[path], Not(HasSubstr("forward_zones")));
    machine.looping_zones = {"10.in-addr.arpa"};
    EXPECT_THAT(Planned(machine)[path],
                HasSubstr("forward_zones {\n  \"10.in-addr.arpa\" = []\n}"));
  }
}

TEST(ReverseZonesAround, ListsWiderZonesFirst) {
  const std::vector<std::string> zones =
      ReverseZonesAround({*IpAddress::Parse("127.0.0.1"), *IpAddress::Parse("10.9.8.7"),
                          *IpAddress::Parse("fd12::1")});
  std::vector<std::string> own = zones;
  std::erase_if(own, [](const std::string& zone) { return !zone.ends_with("10.in-addr.arpa"); });
  EXPECT_THAT(own, ElementsAre("10.in-addr.arpa", "9.10.in-addr.arpa", "8.9.10.in-addr.arpa"));
  EXPECT_THAT(zones, testing::IsSupersetOf({"2.1.d.f.ip6.arpa", "31.172.in-addr.arpa"}));
  EXPECT_THAT(zones, Not(testing::Contains("127.in-addr.arpa")));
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
    const auto got = DetectResolver(NameserversInUse(row.resolv_conf)[0].ip, row.holder);
    ASSERT_TRUE(got.ok()) << got.status();
    EXPECT_EQ(*got, row.want) << row.resolv_conf;
  }
  EXPECT_THAT(
      std::string(
          DetectResolver(*IpAddress::Parse("127.0.0.1"), "kresd (pid 1)").status().message()),
      HasSubstr("is kresd, which this command cannot configure"));
}

TEST(PlanResolver, MakesTheAgentTheResolverOfAMachineWithoutOne) {
  const auto plan = PlanResolver(MachineWith(
      ResolverKind::kPlain, {{kResolvConf, "search lan\nnameserver 10.0.0.53\nnameserver ::1\n"}}));
  ASSERT_TRUE(plan.ok());
  EXPECT_THAT(plan->files[0].content,
              HasSubstr("ports { dns = 53  dns_alt = 8600 }\nrecursors = [\"10.0.0.53\"]\n"));
  EXPECT_EQ(plan->files[1].path, "/etc/resolv.conf");
  EXPECT_THAT(plan->files[1].content, HasSubstr("nameserver 127.0.0.1\nsearch lan\n"));
  EXPECT_THAT(plan->units, ElementsAre("pharos"));
}

TEST(PlanResolver, FollowsOrNamesTheProgramThatWritesResolvConf) {
  ResolverSituation situation =
      MachineWith(ResolverKind::kPlain,
                  {{kResolvConf, "# Generated by NetworkManager\nnameserver 10.0.0.53\n"}});
  EXPECT_THAT(PlanResolver(situation)->warnings, ElementsAre(HasSubstr("NetworkManager wrote")));
  situation.resolv_conf_target = "/run/NetworkManager/resolv.conf";
  EXPECT_THAT(Planned(situation)[kAgentAsResolver],
              HasSubstr(R"(["file:/run/NetworkManager/resolv.conf", "10.0.0.53"])"));
}

TEST(PlanResolver, StopsRotationAndKeepsTheOtherServers) {
  ResolverSituation situation =
      MachineWith(ResolverKind::kDnsmasq,
                  {{kResolvConf,
                    "options timeout:2 rotate ndots:2\nnameserver 10.0.0.53\nnameserver 127.0.0.1\n"
                    "options rotate\n# options rotate\n"}});
  EXPECT_EQ(Planned(situation)[kResolvConf],
            "options timeout:2 ndots:2\nnameserver 127.0.0.1\nnameserver 10.0.0.53\n"
            "# options rotate\n");
  situation.resolv_conf_target = "/run/resolvconf/resolv.conf";
  EXPECT_THAT(RefusalOf(situation), HasSubstr("is generated (/run/resolvconf/resolv.conf)"));
}

TEST(PlanResolver, MakesTheGlobalServersOfResolvedTheAgentsRecursors) {
  const std::string dns = "[Resolve]\nDNS=10.0.0.53\n";
  const struct {
    ResolverFiles files;
    std::string drop_in, recursors;
  } kRows[] = {
      {{{"/etc/systemd/resolved.conf", "[Resolve]\n#DNS=10.0.0.53\n"}}, "pharos.conf", ""},
      {{{"/etc/systemd/resolved.conf", dns}}, "zz-pharos.conf", R"(["10.0.0.53"])"},
      {{{"/run/systemd/resolved.conf.d/zzz.conf", dns}}, "zzz_pharos.conf", R"(["10.0.0.53"])"},
      {{{"/usr/lib/systemd/resolved.conf.d/a.conf", dns},
        {"/etc/systemd/resolved.conf.d/a.conf", ""},
        {"/etc/systemd/resolved.conf.d/b.conf.old", dns}},
       "pharos.conf",
       ""},
      {{{"/etc/systemd/resolved.conf", dns},
        {"/usr/lib/systemd/resolved.conf.d/x.conf",
         "[Resolve]\r\nDNS=\r\n DNS = 127.0.0.1:8600 10.0.0.1:54%eth0#name \\\r\n "
         "[fd00::1]:53\r\n"}},
       "zz-pharos.conf",
       R"(["10.0.0.1:54", "fd00::1"])"},
  };
  for (const auto& row : kRows) {
    SCOPED_TRACE(row.files.rbegin()->first);
    ResolverFiles files = Planned(MachineWith(ResolverKind::kResolved, row.files));
    EXPECT_THAT(files[kDropIns + row.drop_in], HasSubstr("DNS=127.0.0.1:8600\n"));
    EXPECT_EQ(files.contains(kRecursors), !row.recursors.empty());
    EXPECT_THAT(files[kRecursors], HasSubstr(row.recursors));
  }
}

TEST(ImplicitServers, AreThoseThatNoLinkHas) {
  EXPECT_THAT(ImplicitServers({{kResolvedUplinks,
                                "nameserver 10.0.0.1\nnameserver 10.0.0.2\nnameserver 10.0.0.3\n"},
                               {"/run/systemd/netif/links/2", "DNS=10.0.0.1\n"},
                               {"/run/systemd/resolve/netif/3", "SERVERS=10.0.0.2#name\n"}}),
              ElementsAre("10.0.0.3"));
}

TEST(PlanResolver, RefusesToTakeEncryptionOrDockersServersAway) {
  ResolverSituation situation = MachineWith(
      ResolverKind::kResolved, {{"/etc/systemd/resolved.conf", "[Resolve]\nDNS=10.0.0.53\n"}});
  situation.has_docker = true;
  EXPECT_THAT(RefusalOf(situation), HasSubstr("Docker would fall back"));
  situation.files[kDockerConfig] = R"({"dns": ["172.17.0.1"]})";
  EXPECT_THAT(RefusalOf(situation), IsEmpty());
  situation.files["/etc/systemd/resolved.conf"] += "DNSOverTLS=true\n";
  EXPECT_THAT(RefusalOf(situation), HasSubstr("/etc/systemd/resolved.conf sets DNSOverTLS=yes"));
}

TEST(PlanResolver, KeepsTheOtherExemptionsOfResolved) {
  const std::string folder = "/etc/dnssec-trust-anchors.d/";
  EXPECT_THAT(Planned(MachineWith(ResolverKind::kResolved, {}))[folder + "pharos.negative"],
              HasSubstr("\nlan\n"));
  const ResolverFiles mine = {{folder + "mine.negative", "consul.\nmy.consul\n"}};
  EXPECT_EQ(
      Planned(MachineWith(ResolverKind::kResolved, mine, {kAnchor}))[folder + "mine.negative"],
      "my.consul\n");
}

TEST(PlanResolver, CompletesAZoneOfUnbound) {
  const std::string mine = "/etc/unbound/unbound.conf", ours = mine + ".d/pharos.conf";
  const std::string zone = "stub-zone: # Mine\n  name: consul\n  stub-addr: 127.0.0.1@8600\n";
  ResolverFiles files = Planned(MachineWith(ResolverKind::kUnbound, {{mine, zone}}, {kAnchor}));
  EXPECT_EQ(files[mine], zone + "  stub-no-cache: yes\n");
  EXPECT_THAT(files[ours], Not(HasSubstr("forward-zone")));
  files = Planned(MachineWith(ResolverKind::kUnbound, {{ours, zone}}));
  EXPECT_THAT(files[ours], testing::StartsWith(zone));
  files =
      Planned(MachineWith(ResolverKind::kUnbound, {{mine, "forward-zone: name: consul.example"}}));
  EXPECT_THAT(files[ours], HasSubstr("forward-zone"));
}

TEST(PlanResolver, AddsToTheFilesOfBind) {
  const std::string local = "/etc/bind/named.conf.local", options = "/etc/bind/named.conf.options";
  ResolverFiles files = Planned(MachineWith(
      ResolverKind::kBind,
      {{local, "// zone \"consul\" {"}, {options, "options {\n\tdnssec-validation auto;\n};\n"}}));
  EXPECT_THAT(files[local], HasSubstr("// zone \"consul\" {\n// Written by"));
  EXPECT_THAT(files[local], HasSubstr("forwarders { 127.0.0.1 port 8600; };"));
  EXPECT_THAT(files[options],
              HasSubstr("options {\n\tvalidate-except { \"consul\"; };\n\tdnssec-validation"));
  EXPECT_THAT(RefusalOf(MachineWith(ResolverKind::kBind, {})), HasSubstr("no options block"));

  ResolverFiles mine = {{local, "include \"/etc/bind/mine\";\n"},
                        {"/etc/bind/mine", "zone \"consul\" IN { type forward; };"},
                        {options, R"(options { validate-except { "consul"; "my.consul"; }; };)"}};
  files = Planned(MachineWith(ResolverKind::kBind, mine, {kAnchor}));
  EXPECT_THAT(files[local], Not(HasSubstr("zone")));
  EXPECT_EQ(files[options], R"(options { validate-except {  "my.consul"; }; };)");
  mine[options] = files[options];
  EXPECT_EQ(
      Planned(MachineWith(ResolverKind::kBind, mine)),
      (ResolverFiles{{options, R"(options { validate-except { "consul";  "my.consul"; }; };)"}}));
}

TEST(ResolverSetup, ReplacesTheAgentOnlyWhereItIsTheOnlyNameServer) {
  EXPECT_EQ(WithRecursorsInstead("nameserver ::1\nsearch a\n", {"::1"}, {"10.0.0.53"}),
            "search a\nnameserver 10.0.0.53\n");
  const std::string two = "nameserver ::1\nnameserver 10.0.0.2\n";
  EXPECT_EQ(WithRecursorsInstead(two, {"::1"}, {"10.0.0.53"}), two);
}

TEST(SetupAgent, IsOnThisMachineOnlyAtALocalAddress) {
  const auto is_local = [](const std::string& url) {
    ApiOptions options;
    options.base_url = url;
    return IsOnThisMachine(ApiClient(options));
  };
  EXPECT_TRUE(is_local("http://127.0.0.1:8500"));
  EXPECT_TRUE(is_local("https://[::1]:8501"));
  EXPECT_TRUE(is_local("https://localhost:8501"));
  EXPECT_FALSE(is_local("http://203.0.113.77:8500"));
  // This name has no address, and is too long to reach a name server.
  EXPECT_FALSE(is_local("https://" + std::string(64, 'a') + ".example:8501"));
}

}  // namespace
}  // namespace pharos::agent
