#include "cli/takeover/preflight.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/local/state/state.h"
#include "agent/role/cluster_setup.h"
#include "base/files/file.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/url.h"
#include "cli/client/local_api.h"
#include "cli/client/steered_names.h"
#include "cli/client/systemd.h"
#include "cli/client/wait_for.h"
#include "cli/doctor/security_probes.h"
#include "cli/import/agent_copy.h"
#include "cli/import/import_heartbeat.h"
#include "cli/import/import_json.h"
#include "cli/import/importer.h"
#include "cli/takeover/agent_switch.h"
#include "cli/takeover/answers.h"
#include "cli/takeover/catalog_node.h"
#include "cli/takeover/config_dir.h"
#include "cli/takeover/consul_files.h"
#include "cli/takeover/consul_package.h"
#include "cli/takeover/consul_program.h"
#include "cli/takeover/next_boot.h"
#include "cli/takeover/pool_client.h"
#include "cli/takeover/start_trial.h"
#include "cli/takeover/switch_plan.h"
#include "cluster/peer/port_probe.h"
#include "registry/acl/acl_state.h"

namespace pharos::agent {
namespace {

using nlohmann::json;

struct LocalConsul {
  AgentProcess process;
  LoadedConfig loaded;
};

absl::StatusOr<LocalConsul> FindLocalConsul(const std::string& node) {
  std::vector<LocalConsul> found;
  std::vector<std::string> names;
  absl::Status unreadable;
  for (const AgentProcess& process : FindConsulAgents()) {
    absl::StatusOr<LoadedConfig> loaded = LoadAgentConfig(process);
    unreadable.Update(Because("cannot read Consul's configuration", loaded.status()));
    if (!loaded.ok()) continue;
    names.push_back(loaded->config.node_name);
    if (node.empty() || node == names.back()) found.push_back({process, *std::move(loaded)});
  }
  if (found.empty()) RETURN_IF_ERROR(unreadable);
  if (names.empty()) {
    return absl::NotFoundError(
        "no `consul agent` runs on this machine, outside of a container, that this user can see");
  }
  if (found.size() != 1) {
    return absl::InvalidArgumentError(
        absl::StrFormat("-node is \"%s\"; expected one of this machine's Consul agents: %s", node,
                        absl::StrJoin(names, ", ")));
  }
  if (found[0].loaded.config.server) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s is a Consul server; only client agents move. The migration guide shows "
                        "how to make it one",
                        found[0].loaded.config.node_name));
  }
  return std::move(found[0]);
}

absl::Status CheckCluster(const ApiClient& cluster, const Config& config, bool is_pharos) {
  const std::string option = is_pharos ? "-http-addr" : "-from";
  const absl::StatusOr<json> self = cluster.GetSelf();
  RETURN_IF_ERROR(Because("cannot ask the agent in " + option, self.status()));
  const json& agent = FieldOf(*self, "Config");
  if (absl::StrContains(TextField(agent, "Version"), "pharos") != is_pharos ||
      TextField(agent, "NodeName") == config.node_name ||
      TextField(agent, "Datacenter") != config.datacenter) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "%s is %s in %s, with version %s; expected a server of %s in %s", option,
        TextField(agent, "NodeName"), TextField(agent, "Datacenter"), TextField(agent, "Version"),
        is_pharos ? "Pharos" : "Consul", config.datacenter));
  }
  ASSIGN_OR_RETURN(const AclAccess access, FindAclAccess(cluster));
  if (access != AclAccess::kLimited) return absl::OkStatus();
  return absl::PermissionDeniedError(
      absl::StrFormat("expected a token with the policy global-management in %s",
                      is_pharos ? "-token-file" : "-from-token-file"));
}

absl::Status CheckImport(const ApiClient& target, const char* name) {
  ASSIGN_OR_RETURN(const bool is_following, IsFollowingAgents(target));
  if (is_following) return absl::OkStatus();
  return absl::UnavailableError(absl::StrFormat(
      "no `pharos import -follow` is copying agents' nodes to %s; both imports must run", name));
}

absl::Status CheckCopy(const ApiClient& pharos, const ApiClient& consul, const std::string& name) {
  ASSIGN_OR_RETURN(const CatalogNode original, ReadCatalogNode(consul, name));
  ASSIGN_OR_RETURN(const CatalogNode copy, ReadCatalogNode(pharos, name));
  const NodeInstances copied = copy.Instances();
  bool is_complete = copy.IsImported();
  for (const auto& [id, instance] : original.Instances()) is_complete &= copied.contains(id);
  if (is_complete) return absl::OkStatus();
  return absl::UnavailableError(absl::StrFormat(
      "Pharos has no complete copy of the node %s; see the output of the import", name));
}

absl::Status CheckDirectory(const std::string& data_dir) {
  absl::StatusOr<std::vector<std::string>> names = ListDirectory(data_dir);
  if (absl::IsNotFound(names.status())) return absl::OkStatus();
  RETURN_IF_ERROR(names.status());
  std::erase(*names, "lost+found");
  if (names->empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "%s contains %s; expected an empty directory in -data-dir", data_dir, names->front()));
}

// The operator's files may override anything.
absl::Status CheckIsSameNode(const Config& consul, const Config& pharos, const Journal& journal) {
  const char* const key =
      pharos.server                                    ? "server"
      : pharos.node_name != consul.node_name           ? "node_name"
      : pharos.datacenter != consul.datacenter         ? "datacenter"
      : pharos.advertise_addr != consul.advertise_addr ? "bind_addr or advertise_addr"
      : pharos.data_dir != journal.data_dir()          ? "data_dir"
      : !pharos.node_id.empty() && pharos.node_id != journal.node_id() ? "node_id"
                                                                       : nullptr;
  if (key == nullptr) return absl::OkStatus();
  return absl::FailedPreconditionError(
      absl::StrFormat("a file in -config-dir changes %s; remove that setting", key));
}

absl::Status CheckPharosServers(const TakeoverContext& context, const Config& config,
                                const Journal& journal) {
  const ApiClient& cluster = context.pharos;
  ASSIGN_OR_RETURN(const PoolClient pool, PoolClient::For(cluster, config));
  RETURN_IF_ERROR(
      Because("Pharos could not join. If its cluster has another gossip key, set "
              "`encrypt` in a file in -config-dir",
              pool.FindMember(config.node_name).status()));
  if (config.cluster.tls.issued) {  // It has no certificate yet.
    ASSIGN_OR_RETURN(const json self, cluster.GetSelf());
    if (FieldOf(FieldOf(self, "Config"), "Server") != true ||
        FieldOf(FieldOf(self, "DebugConfig"), "AutoEncryptAllowTLS") == true)
      return absl::OkStatus();
    return absl::FailedPreconditionError(
        "the node uses auto_encrypt; set auto_encrypt.allow_tls on the Pharos servers");
  }
  ASSIGN_OR_RETURN(const json members, ReadList(cluster, "agent/members"));
  const ActAsAgent acting(journal.pharos(), !journal.shared_files().empty());
  for (const ProbedServer& server : LivingServersOf(members)) {
    const absl::StatusOr<bool> answers = cluster::AnswersWith(server.address, MakePeerTls(config));
    if (answers.value_or(false)) continue;
    if (answers.ok() && cluster::RefusesThisMachine(server.address)) {
      if (config.cluster.tls.has_authorities())
        context.Say(server.address.ToString() + " admits only members, so TLS was not tried.");
      continue;
    }
    return absl::FailedPreconditionError(absl::StrFormat(
        "Pharos could not connect to the server at %s: %s. If its cluster has other certificates, "
        "name them in a file in -config-dir",
        server.address.ToString(),
        answers.ok() ? "the TLS settings do not fit" : std::string(answers.status().message())));
  }
  return absl::OkStatus();
}

absl::Status CheckToken(const ApiClient& cluster, const std::string& token, const char* access,
                        const char* resource, const std::string& name, const char* remedy) {
  ApiOptions options = cluster.options();
  options.token = token.empty() ? std::string(acl::kAnonymousSecret) : token;
  const absl::StatusOr<bool> answer = ApiClient(options).IsAllowed(access, resource, name);
  if (!answer.ok() && !absl::IsPermissionDenied(answer.status())) return answer.status();
  if (answer.value_or(false)) return absl::OkStatus();
  return absl::PermissionDeniedError(absl::StrFormat(
      "the token for the %s %s %s in Pharos. %s", resource, name,
      answer.ok() ? absl::StrFormat("lacks %s:%s", resource, access) : "does not exist", remedy));
}

absl::Status CheckTokens(const ApiClient& cluster, const Config& config, const AgentState& state,
                         bool resolves) {
  ASSIGN_OR_RETURN(const AclAccess access, FindAclAccess(cluster));
  if (access == AclAccess::kDisabled) return absl::OkStatus();
  const auto stored_or = [&](const char* kind, const std::string& configured) {
    return state.tokens.contains(kind) ? state.tokens.at(kind) : configured;
  };
  const auto or_default = [&](const std::string& token) {
    return token.empty() ? stored_or("default", config.acl.default_token) : token;
  };
  const char* const remedy =
      "A token from `set-agent-token` can be read only with acl.enable_token_persistence; "
      "otherwise set acl.tokens in a file in -config-dir";
  RETURN_IF_ERROR(CheckToken(cluster, or_default(stored_or("agent", config.acl.agent_token)),
                             "write", "node", config.node_name, remedy));
  if (resolves) {
    RETURN_IF_ERROR(Because("DNS would deny names",
                            CheckToken(cluster, or_default(stored_or("dns", config.acl.dns_token)),
                                       "read", "node", config.node_name, remedy)));
  }
  const std::string for_files =
      stored_or("config_file_service_registration", config.acl.file_registration_token);
  for (const auto& [id, service] : WithConfigured(state, config).services) {
    const std::string token =
        service.token.empty() && !state.services.contains(id) ? for_files : service.token;
    RETURN_IF_ERROR(
        CheckToken(cluster, or_default(token), "write", "service", service.name,
                   "Register it with one that does; tokens from logins are not copied"));
  }
  return absl::OkStatus();
}

// The drop-in grants the capability too, but a script that changes the user drops it.
bool NeedsFileCapability(const Journal& journal, const Config& config) {
  const AgentProcess& consul = journal.consul();
  const bool has_low_port =
      std::ranges::any_of(std::array{config.ports.dns, config.ports.http, config.ports.https},
                          [](int port) { return port > 0 && port < 1024; });
  const bool is_granted = absl::StrContains(journal.drop_in(), "AmbientCapabilities=") &&
                          (ReplacesCommand(journal) ||
                           UnitProperty(consul.unit(), "UID") == absl::StrCat(consul.user().uid()));
  return has_low_port && consul.user().uid() != 0 && !is_granted &&
         (HasFileCapabilities(consul.program()) || HasFileCapabilities(ConsulProgram(journal)));
}

absl::Status CheckUnitStarts(const Journal& journal) {
  const std::string& unit = journal.pharos().unit();
  const std::string obstacle = unit.empty() ? "" : FindStartObstacle(unit);
  return obstacle.empty() ? absl::OkStatus() : absl::FailedPreconditionError(obstacle);
}

absl::Status CheckPharosStarts(const TakeoverContext& context, Journal& journal,
                               const LoadedConfig& loaded) {
  RETURN_IF_ERROR(CheckUnitStarts(journal));
  if (NeedsFileCapability(journal, loaded.config)) {
    journal.set_needs_capability(true);
    context.Say(journal.pharos().program() + " will have cap_net_bind_service, as Consul has.");
  }
  return TryStart(context, journal, loaded);
}

struct Loss {
  const char* kind;  // One of kLossKinds.
  std::string text;
};
using Losses = std::vector<Loss>;

// How the files differ from what the agent has reported.
struct Mismatches {
  std::set<std::string> missing, changed;
};

Mismatches FindMismatches(const CatalogNode& entry, const AgentState& all) {
  Mismatches found;
  for (const auto& [id, service] : entry.services.items()) {
    const auto stored = all.services.find(id);
    if (stored == all.services.end()) {
      found.missing.insert("service " + id);
      continue;
    }
    const ServiceDefinition& own = stored->second;
    const json tags = FieldOf(service, "Tags").empty() ? json::array() : service["Tags"];
    // A sidecar gets a port and checks by default.
    if (!own.is_sidecar && (TextField(service, "Service") != own.name ||
                            TextField(service, "Address") != own.address ||
                            std::cmp_not_equal(NumberField(service, "Port"), own.port) ||
                            (tags != json(own.tags) && !own.enable_tag_override))) {
      found.changed.insert("service " + id);
    }
  }
  const auto is_compared = [&](const std::string& service_id) {
    return service_id.empty() ||
           (entry.services.contains(service_id) && all.services.contains(service_id) &&
            !all.services.at(service_id).is_sidecar);
  };
  for (const json& check : entry.checks) {
    const std::string id = TextField(check, "CheckID");
    if (is_compared(TextField(check, "ServiceID")) && id != kAgentCheck &&
        id != kCopiedAgentCheck && !all.checks.contains(id) &&
        id != MaintenanceCheckId(TextField(check, "ServiceID"))) {
      found.missing.insert("check " + id);
    }
  }
  for (const auto& [id, check] : all.checks) {
    if (is_compared(check.service_id) && entry.StatusOf(id).empty())
      found.changed.insert("check " + id);
  }
  return found;
}

// Programs may be registering meanwhile, so a mismatch counts only if it is still there later.
absl::StatusOr<Mismatches> FindLastingMismatches(
    const std::function<absl::StatusOr<Mismatches>()>& find) {
  ASSIGN_OR_RETURN(Mismatches lasting, find());
  for (int i = 0; i < 6 && !(lasting.missing.empty() && lasting.changed.empty()); ++i) {
    absl::SleepFor(absl::Milliseconds(500));
    ASSIGN_OR_RETURN(const Mismatches now, find());
    std::erase_if(lasting.missing,
                  [&](const std::string& each) { return !now.missing.contains(each); });
    std::erase_if(lasting.changed,
                  [&](const std::string& each) { return !now.changed.contains(each); });
  }
  return lasting;
}

// Consul first runs a check within one interval of its start. Until then the check is critical, and
// its result in Pharos would count as a change.
void WaitForFirstChecks(const TakeoverContext& context, const Journal& journal,
                        const AgentState& all) {
  constexpr absl::Duration kReportDelay = absl::Seconds(5);
  bool has_said = false;
  WaitFor(context.timeout, [&] {
    const absl::StatusOr<CatalogNode> entry = ReadCatalogNode(context.consul, journal.node());
    const absl::Duration uptime = UptimeOf(journal.consul());
    const auto is_awaited = [&](const auto& each) {
      const auto& [id, check] = each;
      const absl::Duration left = check.interval + kReportDelay - uptime;
      return check.interval > absl::ZeroDuration() && left > absl::ZeroDuration() &&
             left <= context.timeout && IsOneOf(entry->StatusOf(id), {"", "critical"}) &&
             TextField(entry->Check(id), "Output").empty();
    };
    if (!entry.ok() || std::ranges::none_of(all.checks, is_awaited)) return absl::OkStatus();
    if (!std::exchange(has_said, true))
      context.Say("Waiting for Consul, which has just started, to run its checks.");
    return absl::UnavailableError("a check has not run");
  }).IgnoreError();
}

absl::Status AddSessions(const ApiClient& cluster, const std::string& node, Losses& losses) {
  ASSIGN_OR_RETURN(const json sessions, ReadList(cluster, "session/node/" + EncodePathPart(node)));
  if (sessions.empty()) return absl::OkStatus();
  const absl::StatusOr<ApiReply> reply = cluster.GetOrMissing("kv/", {{"recurse", ""}});
  if (!reply.ok())
    losses.push_back(
        {"locks", "any locks, which cannot be listed: " + std::string(reply.status().message())});
  std::map<std::string, std::string> locks;
  if (const json keys = json::parse(reply.ok() ? reply->body : "", nullptr, false);
      keys.is_array()) {
    for (const json& key : keys) {
      if (const std::string session = TextField(key, "Session"); !session.empty())
        locks[session] += ", and its lock on " + TextField(key, "Key");
    }
  }
  for (const json& session : sessions) {
    const std::string id = TextField(session, "ID");
    losses.push_back(
        {"locks", absl::StrFormat("session %s (%s)%s", id, TextField(session, "Name"), locks[id])});
  }
  return absl::OkStatus();
}

// What the node uses, and Pharos or its cluster lacks.
absl::Status AddMissingFeatures(const TakeoverContext& context, const CatalogNode& entry,
                                const LoadedConfig& next, Losses& losses) {
  for (const auto& [id, service] : entry.services.items()) {
    if (!TextField(service, "Kind").empty() ||
        FieldOf(FieldOf(service, "Connect"), "Native") == true)
      losses.push_back({"mesh", "the traffic of " + id + ", as Pharos has no service mesh"});
  }
  for (const std::string key : {"telemetry.statsite_address", "telemetry.circonus_api_token"}) {
    const Value* const value = next.settings.FindPath(key);
    if (value != nullptr && !value->text.empty())
      losses.push_back({"metrics", "the metrics for " + key});
  }
  if (next.config.tls.issued && next.config.ports.https > 0 &&
      FieldOf(context.pharos.GetJson("connect/ca/roots").value_or(json()), "Roots").empty())
    losses.push_back({"https",
                      "HTTPS with the certificate from auto_encrypt, as the Pharos servers have no "
                      "connect.ca_config"});
  ASSIGN_OR_RETURN(const json before, ReadList(context.consul, "catalog/datacenters"));
  ASSIGN_OR_RETURN(const json after, ReadList(context.pharos, "catalog/datacenters"));
  for (const std::string name : before) {
    if (std::find(after.begin(), after.end(), name) == after.end() &&
        context.consul.GetJson("catalog/services", {{"dc", name}}).ok())
      losses.push_back(
          {"datacenters", "the names of " + name + ", which the Pharos servers have not joined"});
  }
  return absl::OkStatus();
}

absl::Status Confirm(const TakeoverContext& context, const Losses& losses) {
  std::set<std::string> refused;
  for (const Loss& loss : losses) {
    context.Say("Would end: " + absl::Utf8SafeCEscape(loss.text));
    if (!context.accepted.contains(loss.kind)) refused.insert(loss.kind);
  }
  if (refused.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(absl::StrFormat(
      "the move would end what is listed above. Resolve that first, or add -accept=%s for these "
      "losses, or add -force for any",
      absl::StrJoin(refused, ",")));
}

// Also without a token.
bool HasLeader(const Config& config) {
  ApiOptions options;
  options.timeout = absl::Seconds(5);
  const json leader = LocalApi(config, options).GetJson("status/leader").value_or(json());
  return leader.is_string() && !leader.get<std::string>().empty();
}

// Going back kills the process that the move has started, and empties its data directory.
absl::Status CheckIsStillClient(const Journal& journal, const Config& consul) {
  if (Exists(journal.data_dir() + "/raft")) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "%s has the data of a server; only client agents go back", journal.data_dir()));
  }
  if (IsAgentRunning(journal.pharos()) || IsAgentRunning(journal.consul())) return absl::OkStatus();
  return Because(
      "if an agent was started in another way, end it with SIGKILL and repeat this at once",
      CheckAddressIsFree(Transport::kUdp,
                         {consul.gossip.lan.bind, static_cast<uint16_t>(consul.ports.serf_lan)}));
}

absl::Status CheckNothingIsSteered(const ApiClient& pharos) {
  const absl::StatusOr<SteeredNames> steered = ReadSteeredNames(pharos);
  RETURN_IF_ERROR(Because("cannot list the names that Pharos steers", steered.status()));
  std::vector<std::string> names(steered->names.begin(), steered->names.end());
  if (!steered->is_complete) names.emplace_back("those that the token may not read");
  if (names.empty()) return absl::OkStatus();
  return absl::FailedPreconditionError(
      "Consul's DNS ignores resolvers and splitters, so this node will answer these names with "
      "only their own healthy instances: " +
      absl::StrJoin(names, ", "));
}

}  // namespace

absl::StatusOr<Journal> PlanTakeover(const TakeoverContext& context) {
  ASSIGN_OR_RETURN(const LocalConsul consul, FindLocalConsul(context.node));
  const Config& old = consul.loaded.config;
  RETURN_IF_ERROR(CheckCluster(context.consul, old, false));
  RETURN_IF_ERROR(CheckCluster(context.pharos, old, true));
  for (const std::filesystem::path file : consul.loaded.names) {
    if (std::error_code error;
        std::filesystem::equivalent(file.parent_path(), context.config_dir, error))
      return absl::InvalidArgumentError(
          "Consul reads -config-dir; expected a directory for Pharos alone");
  }
  RETURN_IF_ERROR(CheckDirectory(context.data_dir));
  RETURN_IF_ERROR(CheckImport(context.pharos, "Pharos"));
  RETURN_IF_ERROR(CheckImport(context.consul, "Consul"));

  Journal journal;
  journal.set_node(old.node_name);
  journal.set_data_dir(context.data_dir);
  *journal.mutable_consul() = consul.process;
  RETURN_IF_ERROR(PlanSwitch(context, journal));
  WarnOfConsulPackage(context, journal);
  ASSIGN_OR_RETURN(const PoolClient pool, PoolClient::For(context.consul, old));
  const auto found = pool.FindMember(old.node_name);
  RETURN_IF_ERROR(Because(
      "cannot reach Consul's pool. With disable_keyring_file, `encrypt` must be the current key",
      found.status()));
  const std::optional<gossip::NodeState>& member = *found;
  ASSIGN_OR_RETURN(const CatalogNode entry, ReadCatalogNode(context.consul, old.node_name));
  if (!member || entry.id().empty() || !entry.IsReportedBy(entry.id()) ||
      TextField(entry.node, "Address") != old.advertise_addr.ToString()) {
    return absl::FailedPreconditionError(
        absl::StrFormat("%s at %s is not a healthy member of the cluster in -from. Consul's files "
                        "must have the name and address that it runs with",
                        old.node_name, old.advertise_addr.ToString()));
  }
  journal.set_node_id(entry.id());
  journal.set_member(gossip::EncodePushPull({.nodes = {*member}}));
  RETURN_IF_ERROR(WaitFor(std::min(context.timeout, absl::Seconds(10)), [&] {
    return CheckCopy(context.pharos, context.consul, old.node_name);
  }));

  const auto read_state = [&] {
    const ActAsAgent acting(consul.process);
    return ReadConsulState(old);
  };
  ASSIGN_OR_RETURN(const AgentState state, read_state());
  const absl::StatusOr<LoadedConfig> next =
      PlanOverrides(context, pool.key() == old.gossip.encrypt ? "" : pool.key(), journal);
  RETURN_IF_ERROR(Because("Pharos could not start",
                          next.ok() ? CheckPharosStarts(context, journal, *next) : next.status()));
  RETURN_IF_ERROR(CheckIsSameNode(old, next->config, journal));
  context.Warn(Because("Consul could not come back if the move failed",
                       TryProgram(journal.consul(), journal.consul(), absl::OkStatus)));
  RETURN_IF_ERROR(CheckPharosServers(context, next->config, journal));
  RETURN_IF_ERROR(
      CheckTokens(context.pharos, next->config, state, !ResolvedNames(old, {}).empty()));
  const AgentState all = WithConfigured(state, next->config);

  context.Say(absl::StrFormat(
      "Node %s: %d services and %d checks, of which %d and %d were registered through the API; %d "
      "in maintenance; %d stored tokens.",
      old.node_name, all.services.size(), all.checks.size(), state.services.size(),
      state.checks.size(), state.maintenance.size(), state.tokens.size()));
  for (const auto& [path, text] : journal.files()) context.Say("Configuration: " + path);
  for (const std::string& warning : consul.loaded.warnings) context.Say("Warning: " + warning);
  if (!next->no_effect_keys.empty())
    context.Say("Without effect in Pharos: " + absl::StrJoin(next->no_effect_keys, ", "));
  WaitForFirstChecks(context, journal, all);
  ASSIGN_OR_RETURN(
      const Mismatches mismatches, FindLastingMismatches([&]() -> absl::StatusOr<Mismatches> {
        ASSIGN_OR_RETURN(const CatalogNode now, ReadCatalogNode(context.consul, old.node_name));
        ASSIGN_OR_RETURN(const AgentState stored, read_state());
        return FindMismatches(now, WithConfigured(stored, next->config));
      }));
  if (!mismatches.changed.empty()) {
    return absl::FailedPreconditionError(
        absl::StrFormat("the files and Consul's catalog differ in the %s. If a file was edited, "
                        "run `consul reload` first",
                        absl::StrJoin(mismatches.changed, ", the ")));
  }
  Losses losses;
  for (const std::string& each : mismatches.missing)
    losses.push_back({"registrations", each + ", which no file has"});
  RETURN_IF_ERROR(AddSessions(context.consul, old.node_name, losses));
  RETURN_IF_ERROR(AddMissingFeatures(context, entry, *next, losses));
  RETURN_IF_ERROR(Confirm(context, losses));
  return journal;
}

absl::Status CheckUndo(const TakeoverContext& context, const Journal& journal) {
  std::error_code error;
  const std::string program = std::filesystem::canonical(ConsulProgram(journal), error);
  if ((error || IsPharosProgram(program) || access(program.c_str(), X_OK) != 0) &&
      !IsAgentRunning(journal.consul()))
    return absl::NotFoundError("Consul is gone; install it again as " + ConsulProgram(journal));
  const absl::StatusOr<LoadedConfig> consul = LoadAgentConfig(journal.consul());
  RETURN_IF_ERROR(Because("cannot read Consul's configuration", consul.status()));
  RETURN_IF_ERROR(CheckIsStillClient(journal, consul->config));
  RETURN_IF_ERROR(CheckCluster(context.consul, consul->config, false));
  ASSIGN_OR_RETURN(const PoolClient pool, PoolClient::For(context.consul, consul->config));
  RETURN_IF_ERROR(Because("Consul could not join", pool.FindMember(journal.node()).status()));
  context.Warn(CheckImport(context.pharos, "Pharos"));
  context.Warn(CheckNothingIsSteered(context.pharos));

  Losses losses;
  Config config = consul->config;
  config.data_dir = journal.data_dir();
  if (const auto own = LoadAgentConfig(journal.pharos());
      own.ok() && (own->config.ports.dns != config.ports.dns ||
                   (config.dns.recursors.empty() && !own->config.dns.recursors.empty())))
    losses.push_back(
        {"dns", "the DNS port or recursors that Consul lacks; see `pharos setup -undo`"});
  const absl::StatusOr<Mismatches> mismatches =
      FindLastingMismatches([&]() -> absl::StatusOr<Mismatches> {
        // The import's copy stands in for a cluster that is down.
        absl::StatusOr<CatalogNode> entry = ReadCatalogNode(context.pharos, journal.node());
        if (!entry.ok()) entry = ReadCatalogNode(context.consul, journal.node());
        RETURN_IF_ERROR(entry.status());
        const ActAsAgent acting(journal.pharos());
        ASSIGN_OR_RETURN(const AgentState stored, ReadPharosState(config));
        return FindMismatches(*entry, WithConfigured(stored, config));
      });
  if (mismatches.ok()) {
    for (const std::string& each : mismatches->missing)
      losses.push_back({"registrations", each + ", which Consul's files lack"});
    for (const std::string& each : mismatches->changed)
      losses.push_back({"registrations", "the current state of the " + each +
                                             ", which Consul's files have otherwise"});
  } else {
    losses.push_back({"registrations", "the changes since the move, as " +
                                           std::string(mismatches.status().message())});
  }
  if (const absl::Status read = AddSessions(context.pharos, journal.node(), losses); !read.ok())
    losses.push_back(
        {"locks", "any sessions, which cannot be listed: " + std::string(read.message())});
  return Confirm(context, losses);
}

absl::Status PlanRepair(TakeoverContext& context, Journal& journal) {
  const AgentProcess& consul = journal.consul();
  const bool shares_unit = !consul.unit().empty() && consul.unit() == journal.pharos().unit();
  if (const std::string now = shares_unit ? ReadDropIn(consul.unit()) : ""; !now.empty())
    journal.set_drop_in(now);
  if (shares_unit && journal.drop_in().empty()) RETURN_IF_ERROR(PlanSwitch(context, journal));
  // The operator may have pointed the link at a newer Pharos.
  if (const std::string linked = PharosBehind(consul.program());
      consul.is_linked() && !linked.empty())
    journal.mutable_pharos()->set_program(linked);
  const absl::StatusOr<LoadedConfig> next = LoadAgentConfig(journal.pharos());
  if (next.ok() && NeedsFileCapability(journal, next->config)) journal.set_needs_capability(true);
  if (!IsAgentRunning(consul)) {
    if (IsAgentRunning(journal.pharos())) return absl::OkStatus();
    // A trial would lack the directories that the unit provides.
    return Because("Pharos could not start", next.ok() ? CheckUnitStarts(journal) : next.status());
  }

  RETURN_IF_ERROR(Because("Pharos could not start",
                          next.ok() ? CheckPharosStarts(context, journal, *next) : next.status()));
  const absl::StatusOr<LoadedConfig> old = LoadAgentConfig(consul);
  RETURN_IF_ERROR(Because("cannot read Consul's configuration", old.status()));
  const absl::Status reached =
      context.has_consul ? CheckCluster(context.consul, old->config, false)
                         : absl::InvalidArgumentError("-from is missing; expected one of them");
  context.has_consul = reached.ok();
  if (!reached.ok()) {
    // Their catalog would take the node for failed, and its locks would end unannounced.
    const ActAsAgent acting(consul);
    return HasLeader(old->config) ? Because("Consul's servers still run", reached)
                                  : absl::OkStatus();
  }
  Losses losses;
  RETURN_IF_ERROR(AddSessions(context.consul, journal.node(), losses));
  return Confirm(context, losses);
}

}  // namespace pharos::agent
