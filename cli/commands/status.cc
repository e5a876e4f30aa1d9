// `pharos status`: one screen that says whether this node is healthy, and why not.

#include <map>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/log/cause_code.h"
#include "base/log/fault.h"
#include "base/status_macros.h"
#include "cli/client/agent_faults.h"
#include "cli/client/api_command.h"
#include "cli/doctor/diagnosis.h"
#include "cli/doctor/import_findings.h"
#include "cli/doctor/primaries.h"
#include "cli/doctor/recursor_lacks.h"
#include "kv/import_faults.h"
#include "registry/records/check_output.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr int kSyncAgeMaxS = 300;
// A member's status (/v1/agent/members).

using Reasons = std::vector<std::string>;

std::string Statistic(const json& self, const char* section, const char* name) {
  return self.value("Stats", json::object()).value(section, json::object()).value(name, "");
}

// The agent lists only the services and checks that the token may read, but counts all of them.
std::string DescribeHidden(const json& self, const char* statistic, const json& listed) {
  size_t all = 0;
  const bool filters = self.value("DebugConfig", json::object()).value("ACLsEnabled", false);
  if (!filters || !absl::SimpleAtoi(Statistic(self, "agent", statistic), &all) ||
      all <= listed.size())
    return "";
  return absl::StrFormat("; %d more that this token cannot read", all - listed.size());
}

// What speaks against the node's health is added to `reasons`, here and below.
void ShowChecks(const json& self, const json& checks, std::ostream& out, Reasons& reasons) {
  std::map<std::string, int> counts = {{"passing", 0}, {"warning", 0}, {"critical", 0}};
  std::vector<std::vector<std::string>> failing;
  int critical = 0;
  for (const auto& [id, check] : checks.items()) {
    const std::string status = check.value("Status", "");
    ++counts[status];
    if (status == "passing") continue;
    const std::string service = check.value("ServiceName", "");
    const std::string cause = registry::CauseOf(check.value("Output", ""));
    const std::string notes = check.value("Notes", "");
    failing.push_back(
        {"  " + status, id, service.empty() ? "(node)" : service, cause.empty() ? notes : cause});
    if (id == "_node_maintenance") {
      reasons.push_back("the node is in maintenance: " + notes);
    } else if (id.starts_with("_service_maintenance:")) {
      reasons.push_back(absl::StrFormat("service %s is in maintenance: %s", service, notes));
    } else if (status == "critical") {
      ++critical;
    }
  }
  out << absl::StrFormat("Checks:   %d passing, %d warning, %d critical%s\n", counts["passing"],
                         counts["warning"], counts["critical"],
                         DescribeHidden(self, "checks", checks));
  out << FormatProse(failing);
  if (critical > 0)
    reasons.push_back(absl::StrFormat("%d critical check%s", critical, critical == 1 ? "" : "s"));
}

// How the agent does with the servers: its catalog, who leads, and who is in its pool.
void ShowCluster(const json& self, const json& leader, const json& members, const json& raft,
                 std::ostream& out, Reasons& reasons) {
  const std::string leads = leader.is_string() ? leader.get<std::string>() : "";
  const std::string state = Statistic(self, "catalog", "state");
  const std::string age = Statistic(self, "catalog", "age_s");
  const std::string why = Statistic(self, "catalog", "why");
  Reasons lost;
  int servers = 0, alive = 0;
  for (const json& member : members) {
    const int status = member.value("Status", 0);
    const json tags = member.value("Tags", json::object());
    if (tags.value("role", "") != "consul" || status == kLeft) continue;
    ++servers;
    if (status == kAlive) {
      ++alive;
    } else {
      lost.push_back(absl::StrCat(member.value("Name", ""), " at ", member.value("Addr", "")));
    }
  }
  // A pool whose agents have all restarted does not know the servers that are down.
  for (const json& server : raft.value("Servers", json::array())) {
    const std::string name = server.value("Node", "");
    const auto has_name = [&name](const json& member) { return member.value("Name", "") == name; };
    if (alive == 0 || !server.value("Voter", false) || std::ranges::any_of(members, has_name))
      continue;
    ++servers;
    lost.push_back(absl::StrCat(name, " at ", server.value("Address", "")));
  }
  out << FormatProse({{"Leader: ", leads.empty() ? "none known" : leads}});
  if (!state.empty()) {
    out << FormatProse(
        {{"Catalog:",
          absl::StrCat(state, age.empty() || age == "never" ? "" : ", " + age + " s old")}});
  }
  if (!why.empty()) {
    reasons.push_back(why);
  } else if (leads.empty()) {
    reasons.emplace_back("no server leads the cluster");
  }
  if (!lost.empty()) {
    out << FormatProse({{"Servers:", absl::StrFormat("%d of %d alive; down: %s", alive, servers,
                                                     absl::StrJoin(lost, ", "))}});
    if (leads.empty()) {
      reasons.push_back(absl::StrFormat("servers down: %s", absl::StrJoin(lost, ", ")));
    }
  }
  const std::string others = Statistic(self, "catalog", "other_clusters");
  if (!others.empty()) reasons.push_back(others);
  const bool in_pools = !Statistic(self, "serf_lan", "members").empty();
  if (in_pools && alive == 0) {
    reasons.emplace_back(
        "this agent's gossip pool contains no server: check encrypt, retry_join and "
        "ports.serf_lan");
  }
}

void ShowFaults(const json& self, std::ostream& out, Reasons& reasons) {
  for (const auto& [fault, cause] : FaultsOf(self)) {
    const std::string text = absl::StrCat(fault.title(), ": ", cause);
    if (fault.type().severity >= FaultSeverity::kUnhealthy) {
      reasons.push_back(text);
    } else {
      out << FormatProse({{"Warning:", text}});
    }
  }
}

// `is down`; empty for an upstream that is up.
std::string DescribeFault(const json& upstream) {
  const std::string state = upstream.value("State", ""), error = upstream.value("Error", "");
  if (error == "REFUSED") return "refuses queries and is failing";
  if (!error.empty()) return absl::StrCat("is failing with ", error);
  return state == "up" ? "" : absl::StrCat("is ", state);
}

void ShowRecursors(const json& cache, std::ostream& out, Reasons& reasons) {
  std::vector<std::string> parts;
  int good = 0, bad = 0, unknown = 0;
  const char* good_word = "responding";
  for (const json& upstream : cache.value("Upstreams", json::array())) {
    const std::string address = upstream.value("Address", ""), fault = DescribeFault(upstream);
    if (RecursorLacks(upstream, kNoTcp)) {
      out << FormatProse(
          {{"Warning:",
            absl::StrFormat("Recursor %s does not respond over TCP, so large answers are truncated",
                            address)}});
    }
    if (!upstream.value("IsRecursor", true)) {
      if (fault.empty()) continue;
      out << FormatProse({{"Warning:", absl::StrCat("Forward zone server ", address, " ", fault)}});
    } else if (!fault.empty()) {
      ++bad;
      parts.push_back(absl::StrCat(address, " ", fault));
      if (upstream.value("State", "") == "failing") good_word = "working";
    } else if (upstream.value("Replies", uint64_t{0}) == 0) {
      ++unknown;
      const bool asked = upstream.value("Queries", uint64_t{0}) > 0;
      parts.push_back(
          absl::StrCat(address, asked ? " has not replied yet" : " has not been asked yet"));
    } else {
      ++good;
    }
  }
  if (good + bad + unknown == 0) return;
  // "1 of 2" would count a recursor of which nothing is known as a bad one.
  if (unknown == 0) {
    parts.insert(parts.begin(),
                 absl::StrFormat("%d of %d recursors %s", good, good + bad, good_word));
  } else if (good > 0) {
    parts.insert(parts.begin(),
                 absl::StrFormat("%d recursor%s %s", good, good == 1 ? "" : "s", good_word));
  }
  out << FormatProse({{"Forward:", absl::StrJoin(parts, "; ")}});
  if (good + unknown == 0) reasons.push_back(absl::StrCat("no recursor is ", good_word));
}

// Only a warning: scripts wait for a healthy node, also while the VPN to a zone is down.
void ShowForwardZones(const json& cache, std::ostream& out) {
  for (const json& zone : cache.value("ForwardZones", json::array())) {
    const std::string problem = zone.value("Problem", "");
    if (problem.empty()) continue;
    out << FormatProse({{"Warning:", absl::StrFormat("Forward zone %s is failing: %s",
                                                     zone.value("Domain", ""), problem)}});
  }
}

absl::StatusOr<int> ShowStatus(const ApiClient& client, const ParsedFlags&, std::ostream& out) {
  ASSIGN_OR_RETURN(const json self, client.GetJson("agent/self"));
  ASSIGN_OR_RETURN(const json leader, client.GetJson("status/leader"));
  // An agent without pools has none to tell of.
  const json members = client.GetJson("agent/members").value_or(json::array());
  ASSIGN_OR_RETURN(const json cache, client.GetJson("dns/cache"));
  ASSIGN_OR_RETURN(const json services, client.GetJson("agent/services"));
  ASSIGN_OR_RETURN(const json checks, client.GetJson("agent/checks"));
  Reasons reasons;

  const json config = self.value("Config", json::object());
  const json debug = self.value("DebugConfig", json::object());
  out << absl::StrFormat(
      "Node:     %s in %s (%s), version %s\n", WithinLine(out, config.value("NodeName", "")),
      config.value("Datacenter", ""), config.value("Server", false) ? "server" : "client",
      config.value("Version", ""));
  ShowFaults(self, out, reasons);
  if (const std::string primaries = DescribeOtherPrimaries(client, self); !primaries.empty()) {
    out << FormatProse({{"Warning:", primaries}});
  }
  for (const Finding& finding : FindImportFindings(client, self)) {
    // Only this one makes answers wrong here.
    if (finding.name == kv::kImportStale) {
      reasons.push_back(finding.what);
    } else {
      out << FormatProse({{"Warning:", finding.what}});
    }
  }
  // A client agent that reaches no server would wait for one.
  const bool reaches_no_server = !config.value("Server", false) &&
                                 !Statistic(self, "catalog", "why").empty() &&
                                 !CauseCodesOf(self).contains(cause_code::kNoLeader);
  const json raft =
      reaches_no_server
          ? json::object()
          : client.GetJson("operator/raft/configuration?stale").value_or(json::object());
  ShowCluster(self, leader, members, raft, out, reasons);
  const int dns_port = debug.value("DNSPort", -1);
  out << absl::StrFormat("DNS:      %s, zone %s\n",
                         dns_port < 0 ? "port disabled" : absl::StrCat("port ", dns_port),
                         debug.value("DNSDomain", ""));
  ShowRecursors(cache, out, reasons);
  ShowForwardZones(cache, out);
  out << absl::StrFormat("Services: %d%s\n", services.size(),
                         DescribeHidden(self, "services", services));

  const json statistics = self.value("Stats", json::object());
  const json of_agent = statistics.value("agent", json::object());
  for (const char* key : {"not_healthy", "dns_token_error", "permission_error"}) {
    if (const std::string why = of_agent.value(key, ""); !why.empty()) reasons.push_back(why);
  }
  // A server may be the first of its pool; a client has nobody to notice its end.
  const std::string join = statistics.value("serf_lan", json::object()).value("join_error", "");
  if (!config.value("Server", false) && !join.empty()) {
    reasons.push_back("the agent has not joined a gossip pool: " + join);
  }
  const std::string age = of_agent.value("last_sync_s", "never");
  int age_s = 0;
  const bool synced = absl::SimpleAtoi(age, &age_s);
  out << "Synced:   " << (synced ? absl::StrCat(age_s, " s ago") : "never") << "\n";
  if (!synced || age_s > kSyncAgeMaxS) {
    reasons.emplace_back("this agent has not synced with the catalog recently");
  }
  ShowChecks(self, checks, out, reasons);
  if (reasons.empty()) {
    out << "healthy\n";
    return kExitOk;
  }
  out << FormatProse({{"NOT healthy: " + absl::StrJoin(reasons, "; ")}});
  return kExitError;
}

}  // namespace

int RunStatus(Arguments arguments, const Streams& streams) {
  return RunApiCommand(
      "Usage: pharos status [options]\n\n"
      "  Summarizes the health of this node and lists any problems. The exit status is\n"
      "  0 if the node is healthy.",
      {}, "NOT healthy: cannot get the agent's status", arguments, streams, ShowStatus);
}

}  // namespace pharos::agent
