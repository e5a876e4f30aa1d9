#include "cli/doctor/diagnosis.h"
#include "base/log/cause_code.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <set>

namespace pharos::agent {
namespace {

using testing::HasSubstr;
using testing::IsEmpty;
using VoterIs = Evidence::Voter::State;

// A server of three, of which all is well.
Evidence Healthy() {
  Evidence seen;
  seen.server = seen.in_pool = seen.joins_others = true;
  seen.data_dir = "/var/lib/pharos";
  seen.leader = "10.0.0.1:8300";
  for (const char* const name : {"one", "two", "three"}) {
    seen.voters.push_back({.name = name, .address = "10.0.0.1:8300"});
    seen.members.push_back({.name = name,
                            .address = "10.0.0.1",
                            .version = "1.0.0",
                            .server = true,
                            .alive = true,
                            .bootstrap = false,
                            .expect = 3,
                            .unreachable = ""});
  }
  seen.recursors = {"10.0.0.53:53", "10.0.1.53:53"};
  return seen;
}

TEST(Diagnose, FindsNothingOnAHealthyNode) { EXPECT_THAT(Diagnose(Healthy()), IsEmpty()); }

TEST(Diagnose, QuotesTheConfigurationsPathInEachCommand) {
  Evidence seen = Healthy();
  seen.config_path = "-my config";
  seen.config_error = seen.recursors_error = seen.listen_error = seen.other_primaries = "wrong";
  seen.unenforced = {"wrong"};
  const std::vector<Finding> findings = Diagnose(seen);
  EXPECT_EQ(findings.size(), 5U);
  for (const Finding& finding : findings) EXPECT_THAT(finding.mend, HasSubstr(" './-my config'"));
}

TEST(Diagnose, NamesEachFaultAndWhatMendsIt) {
  const struct {
    std::string_view name;
    bool critical;
    std::function<void(Evidence&)> breaks;
    std::string_view mend;
  } kRows[] = {
      {"configuration", true, [](Evidence& seen) { seen.config_error = "pharos.hcl:1:1: x"; },
       "pharos validate /etc/pharos.d"},
      {"agent-down", true, [](Evidence& seen) { seen.agent_error = "connection refused"; },
       "systemctl restart pharos"},
      {"port-taken", true,
       [](Evidence& seen) {
         seen.taken = {{"ports.http", 8500, "consul (pid 7)"}};
       },
       "systemctl disable --now consul"},
      {"port-taken", true,
       [](Evidence& seen) {
         seen.taken = {{"ports.dns", 53, "dnsmasq (pid 7)"}};
       },
       "pharos setup"},
      {"data-dir", true, [](Evidence& seen) { seen.data_error = "it belongs to root"; },
       "chown -R pharos:pharos /var/lib/pharos"},
      {"disk-full", true, [](Evidence& seen) { seen.free_octets = 1 << 20; },
       "journalctl --vacuum"},
      {"clock", false, [](Evidence& seen) { seen.clock_synchronized = false; }, "timedatectl"},
      {"certificate", false,
       [](Evidence& seen) {
         seen.certificates = {{"/etc/a.pem", "expires on 2026-01-01"}};
       },
       "pharos tls cert create -server"},
      {"certificate", true,
       [](Evidence& seen) {
         seen.certificates = {{"/etc/a.pem", "expired on 2026-01-01", true}};
       },
       "pharos tls cert create -server"},
      {"dns-silent", true, [](Evidence& seen) { seen.dns_error = "no answer"; }, "pharos info"},
      {"forward-zone", false,
       [](Evidence& seen) {
         seen.forward_zones = {{"lan", {"10.0.0.2:53"}, "it fails"}, {"corp", {}, ""}};
       },
       "dig @10.0.0.2 -p 53 lan SOA"},
      {"dns-loop", true, [](Evidence& seen) { seen.recursors_error = "recursors: ourselves"; },
       "grep -rn recursors"},
      {"recursors-down", false, [](Evidence& seen) { seen.recursors_down = {"10.0.0.53:53"}; },
       "dig @10.0.0.53 "},
      {"recursors-down", true,
       [](Evidence& seen) {
         seen.recursors_down = {"10.0.0.53:53"};
         seen.zone_only_servers = {"10.0.1.53:53"};
       },
       "dig @10.0.0.53"},
      {"recursors-down", true, [](Evidence& seen) { seen.recursors_down = seen.recursors; },
       "dig @10.0.0.53 "},
      {"recursors-down", false,
       [](Evidence& seen) { seen.recursors_down = {"[2001:db8::53]:5353"}; },
       "dig @2001:db8::53 -p 5353 "},
      {"recursors-down", false,
       [](Evidence& seen) { seen.recursors_down = {"tls://10.0.0.53:853"}; }, "journalctl"},
      {"dns-token", true,
       [](Evidence& seen) {
         seen.dns_token_error = "the agent has not received the current ACL tokens";
         seen.causes = {"acls-missing"};
       },
       "pharos status"},
      {"resolver", false, [](Evidence& seen) { seen.resolver_asks_us = false; }, "pharos setup"},
      {"resolver", false, [](Evidence& seen) { seen.remote_resolver = "10.0.0.53"; },
       "pharos setup"},
      {"dns-loop", false, [](Evidence& seen) { seen.looping_zones = {"10.in-addr.arpa"}; },
       "pharos setup"},
      {"nodes-failed", false,
       [](Evidence& seen) {
         Evidence::Member failed = seen.members[0];
         failed.server = failed.alive = false;
         seen.members.insert(seen.members.end(), 3, failed);
       },
       "-status=failed"},
      {"server-gone", false,
       [](Evidence& seen) {
         seen.members[0].alive = false;
         seen.voters[0].state = VoterIs::kSilent;
       },
       "pharos force-leave"},
      {"no-quorum", true,
       [](Evidence& seen) {
         seen.members[0].alive = seen.members[1].alive = false;
         seen.voters[0].state = seen.voters[1].state = VoterIs::kStopped;
         seen.leader = "";
       },
       "pharos operator raft recover"},
      {"no-leader", true, [](Evidence& seen) { seen.leader = ""; }, "list-peers"},
      {"bootstrap-expect", false, [](Evidence& seen) { seen.members[0].expect = 5; },
       "grep -rn bootstrap_expect"},
      {"two-bootstraps", false,
       [](Evidence& seen) { seen.members[0].bootstrap = seen.members[1].bootstrap = true; },
       "bootstrap_expect = 2"},
      {"firewall", false,
       [](Evidence& seen) {
         seen.members[2].unreachable = "nothing comes back from TCP port 8300";
       },
       "nft insert rule"},
      {"old-agents", false,
       [](Evidence& seen) {
         for (Evidence::Member& member : seen.members) member.version = "0.6.0";
       },
       "pharos members"},
      {"versions", false, [](Evidence& seen) { seen.members[2].version = "0.9.0"; },
       "pharos members"},
      {"key", true,
       [](Evidence& seen) {
         seen.join_error = "10.0.0.9: no installed key decrypts the stream";
         seen.causes = {cause_code::kJoinRejected};
       },
       "grep -rn encrypt"},
      {"join", false, [](Evidence& seen) { seen.join_error = "10.0.0.9 refuses"; }, "pharos join"},
      {"no-server", true,
       [](Evidence& seen) {
         seen.server = false;
         seen.members.clear();
         seen.leader.clear();
       },
       "pharos join"},
      {"no-server", false,
       [](Evidence& seen) {
         seen.server = false;
         seen.members.clear();
       },
       "pharos join"},
      {"loopback", true, [](Evidence& seen) { seen.advertises_loopback = true; },
       "grep -rn bind_addr"},
      {"catalog-stale", false, [](Evidence& seen) { seen.catalog_why = "no server answers"; },
       "pharos status"},
      {"descriptors", false, [](Evidence& seen) { seen.open_files = seen.open_files_max = 1024; },
       "LimitNOFILE"},
      {"maintenance", false, [](Evidence& seen) { seen.node_in_maintenance = true; },
       "pharos maint -disable"},
      {"checks", false, [](Evidence& seen) { seen.failing_checks = {"service:web"}; },
       "pharos status"},
      {"host-name", false, [](Evidence& seen) { seen.unresolved_service = "db"; }, "recursors"},
      {"listen-address", true, [](Evidence& seen) { seen.listen_error = "absent"; },
       "ip -brief address"},
      {"trouble", false,
       [](Evidence& seen) {
         seen.faults = {
             {Fault(FaultKind::kUnknown, "The log goes to standard output"), "disk full"}};
       },
       "journalctl"},
      {"address-lost", true,
       [](Evidence& seen) {
         seen.faults = {{Fault(FaultKind::kAdvertisedAddressLost), "10.0.0.4"}};
       },
       "ip -brief address"},
      {"state-size", false,
       [](Evidence& seen) {
         seen.faults = {{Fault(FaultKind::kStateNearlyFull), "85%"}};
       },
       "pharos snapshot inspect"},
      {"restart-needed", false,
       [](Evidence& seen) {
         seen.faults = {{Fault(FaultKind::kRestartNeeded), "dns_config.xdp"}};
       },
       "pharos reload -restart"},
  };
  std::set<std::string_view> names;
  for (const auto& row : kRows) {
    Evidence seen = Healthy();
    row.breaks(seen);
    const std::vector<Finding> findings = Diagnose(seen);
    ASSERT_EQ(findings.size(), 1U) << row.name;
    EXPECT_EQ(findings[0].name, row.name);
    EXPECT_EQ(findings[0].critical, row.critical) << row.name;
    EXPECT_THAT(findings[0].mend, HasSubstr(row.mend));
    EXPECT_FALSE(findings[0].what.empty() || findings[0].means.empty()) << row.name;
    names.insert(row.name);
  }
  EXPECT_GE(names.size(), 20U);
}

TEST(Diagnose, DoesNotBlameTheClusterForAClientsConnection) {
  Evidence seen = Healthy();
  seen.leader = "";
  seen.server = false;
  seen.catalog_why = "no server is reachable: 10.0.0.1:8300 certificate verify failed";
  const std::vector<Finding> findings = Diagnose(seen);
  ASSERT_EQ(findings.size(), 2U);
  EXPECT_EQ(findings[0].name, "no-connection");
  EXPECT_THAT(findings[0].what, HasSubstr("certificate verify failed"));
  EXPECT_EQ(findings[1].name, "catalog-stale");
}

TEST(Diagnose, AdvisesARecoveryOnlyIfTheQuorumIsKnownToBeLost) {
  const struct {
    VoterIs first, second;
    std::string leader, cause, finding;
  } kRows[] = {
      {VoterIs::kStopped, VoterIs::kStopped, "", "", "no-quorum"},
      {VoterIs::kStopped, VoterIs::kSilent, "", "", "servers-unreachable"},
      {VoterIs::kSilent, VoterIs::kSilent, "", "", "servers-unreachable"},
      {VoterIs::kStopped, VoterIs::kStopped, "", cause_code::kLeaderElsewhere,
       "servers-unreachable"},
      {VoterIs::kStopped, VoterIs::kStopped, "10.0.0.1:8300", "", "server-gone"},
      {VoterIs::kUp, VoterIs::kUp, "10.0.0.1:8300", "", ""},
  };
  for (const auto& row : kRows) {
    Evidence seen = Healthy();
    seen.members[0].alive = seen.members[1].alive = false;
    seen.voters[0].state = row.first;
    seen.voters[1].state = row.second;
    seen.leader = row.leader;
    seen.causes = {row.cause};
    const std::vector<Finding> findings = Diagnose(seen);
    const Finding first = findings.empty() ? Finding() : findings[0];
    EXPECT_EQ(first.name, row.finding);
    EXPECT_EQ(first.mend.find("raft recover") != std::string::npos, row.finding == "no-quorum");
  }
}

TEST(Diagnose, MissesAFailedServerUntilItIsReplaced) {
  Evidence seen = Healthy();
  seen.members[2].alive = false;
  seen.voters.pop_back();
  EXPECT_EQ(Diagnose(seen).at(0).name, "server-gone");
  seen.members.push_back(seen.members[0]);
  seen.members.back().name = "four";
  seen.voters.push_back({.name = "four", .address = "10.0.0.4:8300"});
  EXPECT_THAT(Diagnose(seen), IsEmpty());
}

TEST(Diagnose, FitsItsAdviceToTheFaultOfTheDisk) {
  const struct {
    std::string error, advice;
  } kRows[] = {
      {"cannot write /var/lib/pharos/a: No space left on device", "df -i /var/lib/pharos"},
      {"/var/lib/pharos/raft/log/log.db: database or disk is full", "df -h /var/lib/pharos"},
      {"cannot write /var/lib/pharos/a: Read-only file system", "mount it read-write"},
      {"cannot fsync /var/lib/pharos/a: Input/output error", "repair or replace"},
      {"a write to /var/lib/pharos/raft has not finished within 5 seconds", "do not restart"},
      {"cannot write /var/lib/pharos/a: Too many open files", "journalctl"},
  };
  for (const auto& row : kRows) {
    for (const FaultKind kind : {FaultKind::kLogNotWritten, FaultKind::kNodeIdNotSaved}) {
      Evidence seen = Healthy();
      seen.faults = {{Fault(kind), row.error}};
      const std::string advice = Diagnose(seen).at(0).mend;
      EXPECT_THAT(advice, HasSubstr(row.advice));
      EXPECT_EQ(advice.starts_with("df "), row.advice.starts_with("df ")) << row.error;
    }
  }
}

TEST(Diagnose, NamesAMissingBootstrapExpectFirst) {
  const struct {
    std::string_view shows;
    std::function<void(Evidence&)> change;
    bool named;
  } kRows[] = {
      {"a single server", [](Evidence&) {}, true},
      {"before other critical faults", [](Evidence& seen) { seen.data_error = "read-only"; }, true},
      {"without a token", [](Evidence& seen) { seen.refusal = "Permission denied"; }, true},
      {"at a client of such a server", [](Evidence& seen) { seen.server = false; }, true},
      {"it has bootstrap_expect", [](Evidence& seen) { seen.lacks_bootstrap = false; }, false},
      {"another server has it", [](Evidence& seen) { seen.members[0].expect = 3; }, false},
      {"it has been in a cluster", [](Evidence& seen) { seen.voters.resize(3); }, false},
      {"it cannot reach its cluster", [](Evidence& seen) { seen.join_error = "refused"; }, false},
      {"the leader is unknown", [](Evidence& seen) { seen.leader_asked = false; }, false},
  };
  for (const auto& row : kRows) {
    Evidence seen = Healthy();
    seen.lacks_bootstrap = seen.leader_asked = true;
    seen.joins_others = false;
    seen.leader.clear();
    seen.voters.clear();
    seen.members.resize(1);
    seen.members[0].expect = 0;
    row.change(seen);
    const std::vector<Finding> findings = Diagnose(seen);
    ASSERT_FALSE(findings.empty()) << row.shows;
    EXPECT_EQ(findings[0].name == "no-bootstrap", row.named) << row.shows;
  }
}

TEST(Diagnose, DoesNotSayThatAMissingCatalogIsServed) {
  Evidence seen = Healthy();
  seen.catalog_why = "no server answers";
  EXPECT_THAT(Diagnose(seen).at(0).means, HasSubstr("last known"));
  seen.catalog_served = false;
  EXPECT_THAT(Diagnose(seen).at(0).means, HasSubstr("SERVFAIL"));
}

TEST(Diagnose, DoesNotBlameTheResolverWhileTheAgentCannotAnswer) {
  Evidence seen = Healthy();
  seen.resolver_asks_us = false;
  seen.dns_token_error = "the DNS token does not exist";
  ASSERT_EQ(Diagnose(seen).size(), 1u);
  EXPECT_EQ(Diagnose(seen)[0].name, "dns-token");
}

TEST(Diagnose, PutsTheGravestFirst) {
  Evidence seen = Healthy();
  seen.clock_synchronized = false;
  seen.dns_error = "no answer";
  EXPECT_EQ(Diagnose(seen)[0].name, "dns-silent");
}

}  // namespace
}  // namespace pharos::agent
