#include "cli/doctor/server_findings.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <string>
#include <utility>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/log/cause_code.h"
#include "base/text/shell_word.h"
#include "cluster/compat/old_agents.h"

namespace pharos::agent {
namespace {

using VoterState = Evidence::Voter::State;

std::vector<std::string> VotersThatAre(const Evidence& seen, VoterState state) {
  std::vector<std::string> found;
  for (const Evidence::Voter& voter : seen.voters) {
    if (voter.state == state) found.push_back(voter.name + " at " + voter.address);
  }
  return found;
}

// A recovery would split a working cluster, so it is advised only if so many servers are known
// to be stopped that the others cannot have a leader.
Finding QuorumFinding(const Evidence& seen) {
  std::vector<std::string> missing = VotersThatAre(seen, VoterState::kStopped);
  const bool is_lost = missing.size() * 2 >= seen.voters.size() &&
                       !seen.causes.contains(cause_code::kLeaderElsewhere);
  std::ranges::copy(VotersThatAre(seen, VoterState::kSilent), std::back_inserter(missing));
  const size_t up = seen.voters.size() - missing.size();
  if (is_lost) {
    return {true, "no-quorum",
            absl::StrFormat("%d of %d servers are alive; down: %s", up, seen.voters.size(),
                            absl::StrJoin(missing, ", ")),
            "Nothing can be registered; DNS answers from the last known catalog.",
            "systemctl start pharos  # on those servers; if they are permanently lost: "
            "pharos operator raft recover"};
  }
  return {
      true, "servers-unreachable",
      absl::StrFormat("This agent reaches %d of %d servers; no response from: %s", up,
                      seen.voters.size(), absl::StrJoin(missing, ", ")),
      "Nothing can be registered through this agent. It cannot tell whether those servers are "
      "down, or have a leader behind a network fault.",
      "pharos status  # on those servers; only if their machines are lost, see the recovery guide"};
}

// The pool remembers a failed server for days after it was replaced. `expected` is
// bootstrap_expect.
bool IsMissed(const Evidence& seen, const Evidence::Member& server, int expected) {
  if (!server.server || server.alive) return false;
  const auto voter = std::ranges::find(seen.voters, server.name, &Evidence::Voter::name);
  if (voter != seen.voters.end()) return voter->state != VoterState::kUp;
  return seen.voters.size() % 2 == 0 || std::cmp_less(seen.voters.size(), expected);
}

// The living members that are too old; empty if there are none.
std::string NameOldAgents(const Evidence& seen) {
  constexpr size_t kNamedMax = 16;
  std::vector<std::string> old;
  for (const Evidence::Member& member : seen.members) {
    if (member.alive && cluster::IsBeforeOldestRelease(member.version))
      old.push_back(absl::StrFormat("%s (%s)", member.name, member.version));
  }
  if (const size_t count = old.size(); count > kNamedMax) {
    old.resize(kNamedMax);
    old.push_back(absl::StrFormat("and %d more", count - kNamedMax));
  }
  return absl::StrJoin(old, ", ");
}

void JudgeOldAgents(const Evidence& seen, std::vector<Finding>& findings) {
  if (const std::string old = NameOldAgents(seen); !old.empty()) {
    findings.push_back(
        {false, "old-agents",
         absl::StrFormat("Agents run a release before %s: %s", cluster::kOldestRelease, old),
         "Servers of this release send them no changes, and add no such server.",
         "pharos members  # then upgrade those agents"});
  }
}

}  // namespace

bool MissesQuorum(const Evidence& seen) {
  return seen.leader.empty() && !seen.voters.empty() &&
         VotersThatAre(seen, VoterState::kUp).size() * 2 <= seen.voters.size();
}

// A new cluster in which no server is told to hold the first election. All else follows from that.
void JudgeBootstrap(const Evidence& seen, std::vector<Finding>& findings) {
  if (!seen.leader_asked || !seen.leader.empty() || !seen.voters.empty()) return;
  if (seen.server && !seen.lacks_bootstrap) return;
  // A server that cannot join, or that does not show its members, may belong to a running cluster.
  if (!seen.join_error.empty() ||
      (seen.joins_others && (!seen.refusal.empty() || !seen.cannot_verify.empty())))
    return;
  bool has_server = seen.server;
  for (const Evidence::Member& member : seen.members) {
    if (member.server && (member.bootstrap || member.expect > 0)) return;
    has_server |= member.server;
  }
  if (!has_server) return;
  findings.push_back(
      {true, "no-bootstrap",
       seen.members.size() > 1
           ? "No server has bootstrap_expect, so the first election cannot start"
           : "This server has no bootstrap_expect and no peers, so the first election cannot start",
       "There is no leader, and nothing can be registered. Set bootstrap_expect on each server to "
       "the number of servers (1 for a single one) and restart it, or join an existing cluster "
       "with retry_join.",
       absl::StrFormat("grep -rnE 'bootstrap|retry_join' %s  # add bootstrap_expect = 1, or 3 on "
                       "each of three servers",
                       ShellPath(seen.config_path))});
}

void JudgeServers(const Evidence& seen, std::vector<Finding>& findings) {
  std::set<int> expected;
  std::vector<std::string> first;  // Those that elect themselves.
  std::string firewalled;
  std::map<std::string, int> versions;
  for (const Evidence::Member& member : seen.members) {
    ++versions[member.version];
    if (!member.unreachable.empty() && member.alive) {
      firewalled = absl::StrFormat("%s at %s: %s", member.name, member.address, member.unreachable);
    }
    if (!member.server || !member.alive) continue;
    if (member.expect > 0) expected.insert(member.expect);
    if (member.bootstrap) first.push_back(member.name);
  }
  std::vector<std::string> gone;
  for (const Evidence::Member& member : seen.members) {
    if (IsMissed(seen, member, expected.empty() ? 0 : *expected.rbegin()))
      gone.push_back(absl::StrFormat("%s at %s", member.name, member.address));
  }
  const bool sees_servers =
      std::ranges::count_if(seen.members,
                            [](const auto& member) { return member.server && member.alive; }) *
          2 >
      std::ssize(seen.voters);
  for (const Evidence::Voter& voter : seen.voters) {
    if ((voter.state != VoterState::kUp || sees_servers) &&
        std::ranges::count(seen.members, voter.name, &Evidence::Member::name) == 0)
      gone.push_back(absl::StrFormat("%s at %s", voter.name, voter.address));
  }
  if (MissesQuorum(seen)) {
    findings.push_back(QuorumFinding(seen));
  } else if (!gone.empty()) {
    findings.push_back(
        {false, "server-gone", absl::StrCat("Servers down: ", absl::StrJoin(gone, ", ")),
         seen.voters.empty()
             ? "Unless they were replaced, the cluster's failure tolerance is reduced."
             : "The cluster's failure tolerance is reduced.",
         "systemctl start pharos  # on those servers; if one is permanently lost: "
         "pharos force-leave NODE"});
  }
  const auto failed = std::ranges::count_if(
      seen.members, [](const auto& member) { return !member.server && !member.alive; });
  if (failed >= 3 && 3 * failed >= std::ssize(seen.members)) {
    findings.push_back(
        {false, "nodes-failed",
         absl::StrFormat("%d of %d nodes have failed", failed, seen.members.size()),
         "The network may be partitioned. Machines that are terminated routinely should set "
         "advertise_reconnect_timeout.",
         "pharos members -status=failed  # if one is permanently lost: pharos force-leave NODE"});
  }
  if (expected.size() > 1) {
    findings.push_back(
        {seen.leader.empty(), "bootstrap-expect",
         absl::StrFormat("Servers have different bootstrap_expect values: %s",
                         absl::StrJoin(expected, ", ")),
         "A new cluster may never elect a leader, or may split in two.",
         absl::StrFormat("grep -rn bootstrap_expect %s  # use the same value on every server",
                         ShellPath(seen.config_path))});
  }
  if (first.size() > 1) {
    findings.push_back(
        {false, "two-bootstraps",
         absl::StrCat("Multiple servers are in bootstrap mode: ", absl::StrJoin(first, ", ")),
         "Each forms a separate cluster and does not see the others' services.",
         absl::StrFormat("grep -rn bootstrap %s  # if they should be one cluster, set "
                         "bootstrap_expect = %d on each, and see the troubleshooting guide",
                         ShellPath(seen.config_path), first.size())});
  }
  if (!firewalled.empty()) {
    findings.push_back(
        {false, "firewall", absl::StrCat("Cannot connect to agent ", firewalled),
         "Nodes may mark each other as failed, or servers may be unable to communicate.",
         "nft insert rule inet filter input tcp dport '{ 8300, 8301, 8302 }' accept && nft insert "
         "rule inet filter input udp dport '{ 8301, 8302 }' accept  # on that node"});
  }
  JudgeOldAgents(seen, findings);
  if (versions.size() > 1) {
    std::vector<std::string> texts;
    texts.reserve(versions.size());
    for (const auto& [version, count] : versions)
      texts.push_back(absl::StrFormat("%s (%d)", version, count));
    findings.push_back(
        {false, "versions",
         absl::StrCat("Agents are running different versions: ", absl::StrJoin(texts, ", ")),
         "New features are unavailable until every server is upgraded.",
         "pharos members  # then upgrade the older agents, one server at a time"});
  }
}

// One agent cannot tell that the whole cluster has no leader.
Finding NoLeaderFinding(const Evidence& seen) {
  if (seen.causes.contains(cause_code::kOtherCluster)) {
    return {
        true, "no-connection",
        absl::StrCat("This agent cannot follow the servers: ", seen.catalog_why),
        "Nothing can be registered through this agent until its own servers return, or it moves.",
        "pharos join ADDRESS  # of a new server, only if its cluster replaces this agent's"};
  }
  if (!seen.server && !seen.catalog_why.empty() && !seen.causes.contains(cause_code::kNoLeader)) {
    return {true, "no-connection",
            absl::StrCat("This agent cannot follow the servers: ", seen.catalog_why),
            "Nothing can be registered through this agent. The servers may be healthy.",
            "journalctl -u pharos -n 20  # and check TLS, tokens and ports.server"};
  }
  return {true, "no-leader", "No leader is known here",
          "Nothing can be registered through this agent until it has contact with a leader.",
          "pharos operator raft list-peers -stale; journalctl -u pharos -n 20  # also on another "
          "server, which may have one"};
}

}  // namespace pharos::agent
