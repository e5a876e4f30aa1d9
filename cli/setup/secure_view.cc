#include "cli/setup/secure_view.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/api_command.h"
#include "cli/setup/secure_files.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

constexpr absl::Duration kDatacenterBackWithin = absl::Seconds(30);

int StepOf(const json& meta) {
  int step = 0;
  const json given = meta.is_object() ? meta.value(kSecureMeta, json()) : json();
  return given.is_string() && absl::SimpleAtoi(given.get<std::string>(), &step) ? step : 0;
}

// That datacenter may require a token before this agent has one in its configuration.
absl::StatusOr<json> GetFrom(const SecureView& view, const std::string& datacenter,
                             const std::string& path, QueryPairs query = {}) {
  query.insert(query.end(), {{"dc", datacenter}, {"consistent", "1"}});
  const MonotonicTime deadline = MonotonicTime::Now() + kDatacenterBackWithin;
  absl::StatusOr<json> list;
  while (true) {
    list = view.Client(view.secrets ? view.secrets->default_token : "").GetJson(path, query);
    if (!list.ok() || list->empty()) list = view.Client().GetJson(path, query);
    // Its servers may have just restarted for their own step.
    if (!absl::IsInternal(list.status()) || MonotonicTime::Now() >= deadline) break;
    absl::SleepFor(absl::Milliseconds(200));
  }
  if (!list.ok() || (list->is_array() && !list->empty())) return list;
  return absl::PermissionDeniedError(
      "the list is empty; expected a token that can read all nodes and services");
}

// Its gossip pool cannot be seen from here, so the catalog says who is a member.
absl::Status AddNodesOf(const SecureView& view, const std::string& datacenter,
                        std::vector<SecuredNode>& nodes) {
  ASSIGN_OR_RETURN(const json entries, GetFrom(view, datacenter, "catalog/nodes"));
  ASSIGN_OR_RETURN(const json servers, GetFrom(view, datacenter, "catalog/service/consul"));
  ASSIGN_OR_RETURN(const json checks, GetFrom(view, datacenter, "health/state/any",
                                              {{"filter", "CheckID == serfHealth"}}));
  std::map<std::string, bool> is_alive;
  for (const json& check : checks)
    is_alive[check.value("Node", "")] = check.value("Status", "") == "passing";
  for (const json& entry : entries) {
    const std::string name = entry.value("Node", "");
    if (!is_alive.contains(name)) continue;
    nodes.push_back({.name = name,
                     .address = entry.value("Address", ""),
                     .server = std::any_of(
                         servers.begin(), servers.end(),
                         [&name](const json& server) { return server.value("Node", "") == name; }),
                     .alive = is_alive[name],
                     .step = StepOf(entry.value("Meta", json::object())),
                     .datacenter = datacenter});
  }
  return absl::OkStatus();
}

}  // namespace

ApiClient SecureView::Client(const std::string& token) const {
  ApiOptions changed = options;
  if (!token.empty()) changed.token = token;
  return ApiClient(std::move(changed));
}

const SecuredNode& SecureView::self() const {
  return *std::ranges::find(nodes, agent.name, &SecuredNode::label);
}

absl::Status SecureView::ReadOwnSecrets() {
  secrets.reset();
  const std::string path = folder + "/secure.json";
  if (!Exists(path)) return absl::OkStatus();
  ASSIGN_OR_RETURN(const std::string text, ReadTextFile(path, kSecureFileBytesMax));
  absl::StatusOr<NodeSecrets> read = ReadNodeSecrets(text);
  if (!read.ok()) {
    return absl::DataLossError(absl::StrCat(path, ": ", read.status().message()));
  }
  secrets = *std::move(read);
  return absl::OkStatus();
}

absl::Status SecureView::LookAtAgent() {
  // Accepted by this agent alone, and by that whatever its servers say.
  const std::string token = secrets ? secrets->recovery_token : "";
  absl::StatusOr<json> self = Client(token).GetJson("agent/self");
  // Before the first step nobody knows it.
  if (!self.ok() && !token.empty()) self = Client().GetJson("agent/self");
  RETURN_IF_ERROR(self.status());
  const json config = self->value("DebugConfig", json::object());
  agent = {.name = config.value("NodeName", ""),
           .datacenter = config.value("Datacenter", ""),
           .primary_datacenter = config.value("PrimaryDatacenter", ""),
           .domain = std::string(absl::StripSuffix(config.value("DNSDomain", "consul."), ".")),
           .data_dir = config.value("DataDir", ""),
           .acl = config.value("ACLsEnabled", false),
           .tls = config.value("VerifyIncomingRPC", false) || config.value("VerifyOutgoing", false),
           .gossip = !config.value("EncryptKey", "").empty(),
           .verifies_names = config.value("VerifyServerHostname", false),
           .step = StepOf(config.value("NodeMeta", json::object())),
           .self = *self};
  if (secrets && secrets->node != agent.name) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s belongs to node %s, but this node is %s; expected this node's directory", folder,
        secrets->node, agent.name));
  }
  return absl::OkStatus();
}

// In the last step a request needs a token that may see all nodes.
absl::StatusOr<json> SecureView::GetAsAgent(const std::string& path,
                                            const QueryPairs& query) const {
  const std::string token = secrets && agent.step >= kSecureSteps ? secrets->agent_token : "";
  absl::StatusOr<json> answer = Client(token).GetJson(path, query);
  // The operator may have replaced that token since.
  return answer.ok() || token.empty() ? answer : Client().GetJson(path, query);
}

absl::Status SecureView::LookAt(std::vector<std::string> others) {
  ASSIGN_OR_RETURN(const json members, GetAsAgent("agent/members"));
  // As new as the leader has it: who runs this next must see what was done just now.
  ASSIGN_OR_RETURN(const json entries, GetAsAgent("catalog/nodes", {{"consistent", "1"}}));
  nodes.clear();
  for (const json& member : members) {
    const int status = member.value("Status", 0);
    if (status == kLeft) continue;
    const json tags = member.value("Tags", json::object());
    SecuredNode node = {.name = member.value("Name", ""),
                        .address = member.value("Addr", ""),
                        .server = tags.value("role", "") == "consul",
                        .alive = status == kAlive,
                        .step = 0};
    for (const json& entry : entries) {
      if (absl::EqualsIgnoreCase(entry.value("Node", ""), node.name)) {
        node.step = StepOf(entry.value("Meta", json::object()));
      }
    }
    if (node.name == agent.name) others_know = node.step == agent.step;
    if (node.name == agent.name) node.step = agent.step;
    nodes.push_back(std::move(node));
  }
  if (std::ranges::count(nodes, agent.name, &SecuredNode::name) == 0) {
    return absl::UnavailableError("this agent is not in its own gossip pool (ports.serf_lan)");
  }
  other_datacenters = std::move(others);
  for (const std::string& datacenter : other_datacenters) {
    const absl::Status added = AddNodesOf(*this, datacenter, nodes);
    if (added.ok()) continue;
    return {added.code(), absl::StrFormat("cannot list the nodes of datacenter %s: %s", datacenter,
                                          added.message())};
  }
  std::ranges::sort(nodes, {}, [](const SecuredNode& node) {
    return std::tuple(node.datacenter, !node.server, node.name);
  });
  return absl::OkStatus();
}

absl::Status SecureView::LookAtCluster() {
  // A server that has just restarted may not know them all, so the list of the first step counts.
  std::vector<std::string> others = secrets ? secrets->datacenters : std::vector<std::string>();
  if (!secrets && !(agent.acl && agent.tls && agent.gossip)) {
    ASSIGN_OR_RETURN(const json known, GetAsAgent("catalog/datacenters"));
    for (const json& name : known) others.push_back(name);
  }
  std::erase(others, agent.datacenter);
  return LookAt(std::move(others));
}

}  // namespace pharos::agent
