#include "agent/cli/diagnosis.h"

#include <algorithm>
#include <map>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "cluster/raft/disk_traces.h"

namespace pharos::agent {
namespace {

constexpr int64_t kRoomOctets = int64_t{256} << 20;
constexpr double kFilesNearLimit = 0.9;

using Findings = std::vector<Finding>;

// What keeps an agent from starting. `down`: none answers.
void JudgeMachine(const Evidence& seen, bool down, Findings& findings) {
  if (!seen.config_error.empty()) {
    findings.push_back({true, "configuration",
                        absl::StrCat("The configuration is refused: ", seen.config_error),
                        "No agent starts with it, and a reload keeps what there is.",
                        absl::StrCat("pharos validate ", seen.config_path)});
  }
  if (!seen.recursors_error.empty()) {
    findings.push_back({true, "dns-loop", seen.recursors_error,
                        "Questions for outside names would go round until they fail.",
                        absl::StrFormat("grep -rn recursors %s", seen.config_path)});
  }
  if (!seen.listen_error.empty()) {
    findings.push_back({true, "listen-address", seen.listen_error,
                        "The agent does not start until the machine has that address.",
                        absl::StrFormat("ip -brief address; grep -rnE 'client_addr|addresses' %s",
                                        seen.config_path)});
  }
  for (const Evidence::Port& port : seen.taken) {
    const std::string holder = port.holder.empty() ? "another process" : port.holder;
    const std::string program = holder.substr(0, holder.find(' '));
    findings.push_back({true, "port-taken",
                        absl::StrFormat("%s: port %d is taken by %s", port.key, port.port, holder),
                        "The agent cannot listen there, and does not start.",
                        port.key == "ports.dns" && port.port == 53
                            ? "pharos setup"
                            : absl::StrFormat("systemctl disable --now %s",
                                              port.holder.empty() ? "UNIT" : program)});
  }
  if (!seen.data_error.empty()) {
    findings.push_back(
        {true, "data-dir", absl::StrFormat("data_dir %s: %s", seen.data_dir, seen.data_error),
         "A server does not start, and a client agent forgets the catalog when it ends.",
         absl::StrFormat("chown -R pharos:pharos %s", seen.data_dir)});
  }
  if (seen.free_octets >= 0 && seen.free_octets < kRoomOctets) {
    findings.push_back(
        {seen.server, "disk-full",
         absl::StrFormat("The disk of %s has %d MiB left", seen.data_dir, seen.free_octets >> 20),
         "A server whose log finds no room takes no part in its cluster.",
         "journalctl --vacuum-size=100M"});
  }
  if (down) {
    findings.push_back({true, "agent-down", absl::StrCat("No agent answers: ", seen.agent_error),
                        "Names of services are not answered on this node.",
                        "systemctl restart pharos; journalctl -u pharos -n 20"});
  }
  if (!seen.clock_synchronized) {
    findings.push_back({false, "clock", "The clock is not synchronized",
                        "Certificates are refused, and logs of several nodes do not fit together.",
                        "timedatectl set-ntp true"});
  }
  for (const Evidence::File& file : seen.certificates) {
    const bool over =
        absl::StrContains(file.error, "expired") || absl::StrContains(file.error, "not valid");
    findings.push_back(
        {over, "certificate", absl::StrCat(file.path, " ", file.error),
         "When it has ended, other agents refuse this one.",
         absl::StrFormat("pharos tls cert create %s", seen.server ? "-server" : "-client")});
  }
}

void JudgeDns(const Evidence& seen, Findings& findings) {
  if (!seen.dns_error.empty()) {
    findings.push_back({true, "dns-silent", absl::StrCat("DNS is not answered: ", seen.dns_error),
                        "The agent runs, but not for those who ask by DNS.",
                        "pharos info; journalctl -u pharos -n 20"});
  }
  if (!seen.dns_token_error.empty()) {
    findings.push_back({true, "dns-token",
                        absl::StrCat("DNS has no rights: ", seen.dns_token_error),
                        "No name of a service is answered on this node.",
                        "pharos acl set-agent-token dns SECRET"});
  }
  if (!seen.recursors_down.empty()) {
    const bool all = seen.recursors_down.size() >= seen.recursors.size();
    findings.push_back(
        {all, "recursors-down",
         absl::StrCat("Recursors that do not answer: ", absl::StrJoin(seen.recursors_down, ", ")),
         all ? "Names outside the cluster are not answered." : "The others answer, more slowly.",
         absl::StrFormat(
             "dig @%s debian.org",
             seen.recursors_down[0].substr(0, seen.recursors_down[0].find_first_of(" :")))});
  }
  if (!seen.unresolved_service.empty()) {
    findings.push_back(
        {false, "host-name",
         absl::StrFormat("The service %s has the host name %s as its address, and the agent has no "
                         "recursors to resolve it",
                         seen.unresolved_service, seen.unresolved_host),
         "The answer is a CNAME that this machine's resolver does not follow, so programs here get "
         "no address.",
         absl::StrFormat("echo 'recursors = [\"ADDRESS\"]' >%s/recursors.hcl; pharos reload  # a "
                         "name server for external names",
                         seen.config_path.ends_with(".hcl") || seen.config_path.ends_with(".json")
                             ? "CONFIG_DIR"
                             : seen.config_path)});
  }
  if (seen.dns_error.empty() && !seen.resolver_asks_us) {
    findings.push_back(
        {false, "resolver",
         absl::StrFormat("This machine's resolver (nameserver %s) does not ask the agent",
                         absl::StrJoin(seen.nameservers, ", ")),
         absl::StrFormat("Programs here do not find names under %s", seen.domain), "pharos setup"});
  }
}

// A new cluster in which no server is told to hold the first election. All else follows from that.
void JudgeBootstrap(const Evidence& seen, Findings& findings) {
  if (!seen.leader_asked || !seen.leader.empty() || seen.voters > 0) return;
  if (seen.server && !seen.lacks_bootstrap) return;
  // A server that cannot join, or that does not show its members, may belong to a running cluster.
  if (!seen.join_error.empty() || (seen.joins_others && !seen.refusal.empty())) return;
  bool has_server = seen.server;
  for (const Evidence::Member& member : seen.members) {
    if (member.server && (member.bootstrap || member.expect > 0)) return;
    has_server |= member.server;
  }
  if (!has_server) return;
  findings.push_back(
      {true, "no-bootstrap",
       seen.members.size() > 1 ? "No server has bootstrap_expect, so none holds the first election"
                               : "This server has no bootstrap_expect and no peers, so it never "
                                 "holds the first election",
       "There is no leader, and nothing can be registered. Set bootstrap_expect on each server to "
       "the number of servers (1 for a single one) and restart it, or join an existing cluster "
       "with retry_join.",
       absl::StrFormat("grep -rnE 'bootstrap|retry_join' %s  # add bootstrap_expect = 1, or 3 on "
                       "each of three servers",
                       seen.config_path)});
}

void JudgeServers(const Evidence& seen, Findings& findings) {
  std::vector<std::string> gone;
  std::set<int> expected;
  std::vector<std::string> first;  // Those that elect themselves.
  std::string firewalled;
  std::map<std::string, int> versions;
  for (const Evidence::Member& member : seen.members) {
    ++versions[member.version];
    if (!member.unreachable.empty() && member.alive) {
      firewalled = absl::StrFormat("%s at %s: %s", member.name, member.address, member.unreachable);
    }
    if (!member.server) continue;
    if (!member.alive) gone.push_back(absl::StrFormat("%s at %s", member.name, member.address));
    if (member.expect > 0) expected.insert(member.expect);
    if (member.bootstrap) first.push_back(member.name);
  }
  const bool no_quorum = seen.voters > 0 && seen.voters_alive * 2 <= seen.voters;
  if (no_quorum) {
    findings.push_back({true, "no-quorum",
                        absl::StrFormat("%d of %d servers are alive; gone: %s", seen.voters_alive,
                                        seen.voters, absl::StrJoin(gone, ", ")),
                        "Nothing can be registered; DNS answers what was known last.",
                        "systemctl start pharos  # on those; if they are lost for good: pharos "
                        "operator raft recover"});
  } else if (!gone.empty()) {
    findings.push_back({false, "server-gone",
                        absl::StrCat("Servers that are gone: ", absl::StrJoin(gone, ", ")),
                        "The cluster bears fewer further failures.",
                        "systemctl start pharos  # there; or, if it does not come back: pharos "
                        "force-leave NODE"});
  }
  if (expected.size() > 1) {
    findings.push_back(
        {seen.leader.empty(), "bootstrap-expect",
         absl::StrFormat("Servers differ in bootstrap_expect: %s", absl::StrJoin(expected, ", ")),
         "A new cluster has no first election, or two of them.",
         absl::StrFormat("grep -rn bootstrap_expect %s  # the same number on each server",
                         seen.config_path)});
  }
  if (first.size() > 1) {
    findings.push_back(
        {false, "two-bootstraps",
         absl::StrCat("Several servers elect themselves: ", absl::StrJoin(first, ", ")),
         "They are clusters of their own, and do not have each other's services.",
         absl::StrFormat("grep -rn bootstrap %s  # bootstrap_expect = %d on each, and an "
                         "empty data_dir on all but one",
                         seen.config_path, first.size())});
  }
  if (!firewalled.empty()) {
    findings.push_back(
        {false, "firewall", absl::StrCat("An agent cannot be connected to: ", firewalled),
         "Nodes take each other for dead, or servers do not hear of each other.",
         "nft add rule inet filter input tcp dport '{ 8300, 8301, 8302 }' accept && nft "
         "add rule inet filter input udp dport '{ 8301, 8302 }' accept  # there"});
  }
  if (versions.size() > 1) {
    std::vector<std::string> texts;
    texts.reserve(versions.size());
    for (const auto& [version, count] : versions)
      texts.push_back(absl::StrFormat("%s (%d)", version, count));
    findings.push_back(
        {false, "versions",
         absl::StrCat("Agents differ in their version: ", absl::StrJoin(texts, ", ")),
         "What is new waits until every server has it.",
         "pharos members  # then upgrade the others, one server after the other"});
  }
}

void JudgeCluster(const Evidence& seen, Findings& findings) {
  JudgeServers(seen, findings);
  const auto is_server = [](const Evidence::Member& member) {
    return member.server && member.alive;
  };
  const bool server_known = std::any_of(seen.members.begin(), seen.members.end(), is_server);
  const bool alone = !seen.join_error.empty();
  // Who cannot read what it gets says so, or ends the connection without a word.
  const auto joining_said = [&](const char* words) {
    return absl::StrContains(seen.join_error, words);
  };
  const bool not_understood =
      seen.gossip_refused > 0 || joining_said("no key of ours") || joining_said("encrypted") ||
      joining_said("closed by the other side") || joining_said("reset by peer");
  if (alone && not_understood) {
    findings.push_back(
        {true, "key",
         absl::StrFormat("Other agents do not understand this one, which encrypts %s: %s",
                         seen.encrypts ? "with a key that is not theirs" : "nothing",
                         seen.join_error),
         "This agent is in no cluster.",
         absl::StrFormat("grep -rn encrypt %s  # the same key on each node; %s/serf keeps it, too",
                         seen.config_path, seen.data_dir)});
  } else if (alone) {
    findings.push_back(
        {!seen.server, "join", absl::StrCat("Nobody could be joined: ", seen.join_error),
         "This agent is in no cluster, or is the first of one.",
         absl::StrFormat("grep -rn retry_join %s; pharos join ADDRESS", seen.config_path)});
  }
  if (seen.in_pool && !seen.server && !server_known) {
    findings.push_back({true, "no-server", "No server is in this agent's pool",
                        "Nothing can be registered; DNS answers what was known last.",
                        "pharos members; pharos join ADDRESS  # of a server"});
  } else if (seen.leader.empty() && (seen.voters == 0 || seen.voters_alive * 2 > seen.voters)) {
    findings.push_back({true, "no-leader", "No server leads",
                        "Nothing can be registered until one does.",
                        "pharos operator raft list-peers -stale; journalctl -u pharos -n 20"});
  }
  if (seen.joins_others && seen.advertises_loopback) {
    findings.push_back(
        {true, "loopback", "This agent tells others that it is at a loopback address",
         "Other nodes cannot reach it, and take it for dead.",
         absl::StrFormat("grep -rn bind_addr %s  # bind_addr = \"{{ GetPrivateIP }}\"",
                         seen.config_path)});
  }
  if (!seen.catalog_why.empty()) {
    findings.push_back({false, "catalog-stale",
                        absl::StrCat("The catalog is not fresh: ", seen.catalog_why),
                        seen.catalog_served ? "DNS answers what was known last."
                                            : "DNS answers SERVFAIL for services and nodes.",
                        "pharos status"});
  }
}

void JudgeAgent(const Evidence& seen, Findings& findings) {
  if (seen.open_files_max > 0 && static_cast<double>(seen.open_files) >
                                     kFilesNearLimit * static_cast<double>(seen.open_files_max)) {
    findings.push_back(
        {false, "descriptors",
         absl::StrFormat("%d of %d files are open", seen.open_files, seen.open_files_max),
         "Clients are refused.", "systemctl edit pharos  # [Service] LimitNOFILE=65536"});
  }
  if (seen.node_in_maintenance) {
    findings.push_back({false, "maintenance", "The node is in maintenance",
                        "DNS names none of its services.", "pharos maint -disable"});
  }
  if (!seen.failing_checks.empty()) {
    findings.push_back(
        {false, "checks",
         absl::StrCat("Checks that fail: ", absl::StrJoin(seen.failing_checks, ", ")),
         "DNS does not name these services.", "pharos status"});
  }
  for (const Evidence::File& trouble : seen.troubles) {
    if (StopsServer(trouble.path)) continue;
    findings.push_back({false, "trouble", absl::StrCat(trouble.path, ": ", trouble.error),
                        "The agent goes on without it.", "journalctl -u pharos -n 20"});
  }
}

void JudgeSecurity(const Evidence& seen, Findings& findings) {
  if (!seen.permission_error.empty()) {
    findings.push_back({false, "permission",
                        absl::StrCat("A permission is missing: ", seen.permission_error),
                        "DNS does not answer with what is refused. A service of a file goes by its "
                        "own `token`, else by acl.tokens.config_file_service_registration.",
                        "pharos acl token create -service-identity NAME"});
  }
  for (const std::string& warning : seen.unenforced) {
    findings.push_back({false, "not-enforced", warning,
                        "The protection that this setting promises is missing.",
                        absl::StrCat("pharos validate ", seen.config_path)});
  }
  findings.insert(findings.end(), seen.probed.begin(), seen.probed.end());
}

}  // namespace

bool StopsServer(std::string_view trouble) {
  return trouble == cluster::kDiskTakesNothing || trouble.starts_with("This server has no part");
}

std::vector<Finding> Diagnose(const Evidence& seen) {
  Findings findings;
  // First, as it is the cause of most that follows.
  for (const Evidence::File& trouble : seen.troubles) {
    if (!StopsServer(trouble.path)) continue;
    findings.push_back(
        {true, "trouble", absl::StrCat(trouble.path, ": ", trouble.error),
         "This server stores no changes. Without a majority of others, nothing can be registered.",
         absl::StrFormat("df -h %s; journalctl -u pharos -n 20", seen.data_dir)});
  }
  const bool down = !seen.agent_error.empty();
  if (!down) JudgeBootstrap(seen, findings);
  JudgeMachine(seen, down, findings);
  if (!seen.refusal.empty()) {
    findings.push_back({false, "token", absl::StrCat("The agent runs, and refuses: ", seen.refusal),
                        "Without a token that has agent:read, only the machine is examined.",
                        "pharos doctor -token-file FILE"});
  } else if (!down) {
    JudgeDns(seen, findings);
    JudgeCluster(seen, findings);
    JudgeAgent(seen, findings);
  }
  JudgeSecurity(seen, findings);
  std::stable_partition(findings.begin(), findings.end(),
                        [](const Finding& finding) { return finding.critical; });
  return findings;
}

}  // namespace pharos::agent
