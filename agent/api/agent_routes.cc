// The agent itself.

#include <unistd.h>

#include <algorithm>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>

#include "absl/strings/str_cat.h"
#include "agent/api/agent_api.h"
#include "agent/api/catalog_state.h"
#include "agent/api/debug_config.h"
#include "agent/dnssec/signing_status.h"
#include "agent/listen/kernel_cache_texts.h"
#include "agent/listen/unresolved_hosts.h"
#include "agent/listen/visible_catalog.h"
#include "agent/listen/xdp_texts.h"
#include "agent/local/standing.h"
#include "base/log/cause_code.h"
#include "base/log/fault.h"
#include "base/text/go_duration.h"
#include "base/times.h"
#include "base/version.h"
#include "dns/xdp/front_end.h"
#include "http/api/flag_parameter.h"
#include "http/ui/pages.h"

namespace pharos::agent {
namespace {

using http::Exchange;
using http::JsonResponse;
using http::Response;
using Shared = std::shared_ptr<Exchange>;
using Texts = std::map<std::string, std::string>;

std::string BoolText(bool value) { return value ? "true" : "false"; }

void WriteTexts(const Texts& texts, JsonWriter& json) {
  json.BeginObject();
  for (const auto& [key, value] : texts) json.Field(key, value);
  json.EndObject();
}

void WriteFaults(const Faults& faults, JsonWriter& json) {
  json.BeginObject("Faults");
  for (const auto& [fault, cause] : faults) {
    json.BeginObject(fault.title());
    json.Field("Code", fault.type().code);
    json.Field("Subject", fault.subject);
    json.Field("Area", IsAboutCredentials(fault.kind)              ? "Credentials"
                       : fault.kind == FaultKind::kStateNearlyFull ? "Store"
                                                                   : "Agent");
    json.Field("Status",
               fault.type().severity >= FaultSeverity::kUnhealthy ? "critical" : "warning");
    json.Field("What", absl::StrCat(fault.title(), ": ", cause));
    json.Field("Means", fault.type().advice.impact);
    json.EndObject();
  }
  json.EndObject();
}

void WriteConfig(const AgentApi& agent, JsonWriter& json) {
  const Config& config = agent.config;
  json.BeginObject();
  json.Field("Datacenter", config.datacenter);
  json.Field("PrimaryDatacenter", agent.access.primary_datacenter());
  json.Field("NodeName", config.node_name);
  json.Field("NodeID", agent.node_id);
  json.Field("Revision", "");
  json.BoolField("Server", config.server);
  json.Field("Version", kApiVersion);
  // Patroni reads it when its TTL is refused.
  json.IntField("SessionTTLMin", absl::ToInt64Nanoseconds(config.keys.session_ttl_min));
  json.EndObject();
}

Texts RaftStatistics(const cluster::ConsensusStatus& raft) {
  size_t peers = 0;
  for (const cluster::AutopilotServer& server : raft.autopilot.servers) {
    if (server.role == cluster::RaftRole::kVoter && !server.leader) ++peers;
  }
  const char* state = "Follower";
  if (raft.state == cluster::RaftState::kLeader) state = "Leader";
  if (raft.state == cluster::RaftState::kCandidate) state = "Candidate";
  return {{"applied_index", absl::StrCat(raft.applied_index)},
          {"commit_index", absl::StrCat(raft.commit_index)},
          {"last_contact", raft.is_leader ? "0" : FormatGoDuration(raft.last_contact)},
          {"last_log_index", absl::StrCat(raft.last_index)},
          {"last_snapshot_index", absl::StrCat(raft.snapshot_index)},
          {"num_peers", absl::StrCat(peers)},
          {"state", state},
          {"term", absl::StrCat(raft.term)}};
}

// Values are texts, and what `info` prints.
std::map<std::string, Texts> Statistics(const AgentApi& agent, const LocalAgent& local,
                                        const cluster::ConsensusStatus& raft,
                                        const CatalogState& catalog, const std::string& against,
                                        const std::vector<dns::ZoneProblem>& zone_problems) {
  const RunnerCounts counts = local.check_counts();
  size_t ttls = 0, others = 0;
  for (const auto& [id, check] : local.state().checks) ++(check.type == "ttl" ? ttls : others);
  const bool server = agent.config.server;
  std::map<std::string, Texts> all;
  all["agent"] = {{"check_monitors", absl::StrCat(others)},
                  {"check_ttls", absl::StrCat(ttls)},
                  {"checks", absl::StrCat(local.state().checks.size())},
                  {"checks_running", absl::StrCat(counts.running)},
                  {"last_sync_s", local.last_sync() == MonotonicTime::InfinitePast()
                                      ? "never"
                                      : absl::StrCat(absl::ToInt64Seconds(MonotonicTime::Now() -
                                                                          local.last_sync()))},
                  {"services", absl::StrCat(local.state().services.size())},
                  {"started", absl::FormatTime(agent.started, absl::UTCTimeZone())},
                  {"not_healthy", against}};
  if (agent.dns_has_predecessor()) all["agent"]["restarting"] = "true";
  if (agent.access.enabled()) {
    all["agent"]["dns_token_error"] = agent.visible->WhyNothingIsSeen();
    all["agent"]["permission_error"] = local.tokens().DescribeRefusals();
  }
  if (agent.unresolved_hosts != nullptr) {
    if (const std::optional<UnresolvedHost> example = agent.unresolved_hosts->Example()) {
      all["dns"] = {{"unresolved_service", example->service}, {"unresolved_host", example->host}};
    }
  }
  for (const dns::ZoneProblem& problem : zone_problems) {
    all["zone_problems"][problem.Key()] = problem.text;
  }
  if (const auto answers = agent.answer_config(); answers != nullptr && answers->dnssec) {
    all[kSigningSection] = SigningStatus(*answers);
  }
  if (agent.xdp != nullptr) {
    for (const dns::XdpStatus& status : agent.xdp->Status()) {
      all[kXdpSectionPrefix + status.interface] = XdpTextsOf(status);
    }
  }
  if (const auto kernel_cache = agent.dns_cache.KernelStatus()) {
    all[kKernelCacheSection] = KernelCacheTextsOf(*kernel_cache);
  }
  all["build"] = {{"prerelease", ""}, {"revision", ""}, {"version", std::string(kApiVersion)}};
  all["catalog"] = {{"state", catalog.word}};
  if (!raft.other_clusters.empty()) all["catalog"]["other_clusters"] = raft.other_clusters;
  if (!catalog.is_fresh()) {
    all["catalog"]["why"] = catalog.why;
    all["catalog"]["age_s"] = catalog.age == absl::InfiniteDuration()
                                  ? "never"
                                  : absl::StrCat(absl::ToInt64Seconds(catalog.age));
  }
  all["consul"] = {{"acl", agent.access.enabled() ? "enabled" : "disabled"},
                   {"bootstrap", BoolText(agent.config.bootstrap)},
                   {"leader", BoolText(server && raft.is_leader)},
                   {"leader_addr", raft.leader.address()},
                   {"server", BoolText(server)}};
  if (agent.replica != nullptr) {
    const std::optional<acl::Policy> policy = agent.access.servers_policy();
    all["catalog"]["servers_acl_policy"] = policy ? acl::PolicyWord(*policy) : "unknown";
  }
  if (const TlsSettings tls = agent.peer_tls->settings(); tls.has_authorities()) {
    all["internal_rpc"] = {{"ca_file", tls.ca_file}, {"ca_path", tls.ca_path}};
  }
  if (server) all["raft"] = RaftStatistics(raft);
  all["runtime"] = {{"arch", "amd64"},
                    {"cpu_count", absl::StrCat(std::thread::hardware_concurrency())},
                    {"os", "linux"}};
#if defined(__aarch64__)
  all["runtime"]["arch"] = "arm64";
#endif
  return all;
}

std::set<std::string> CauseCodes(const AgentApi& agent, const CatalogState& catalog,
                                 bool is_name_taken,
                                 const std::vector<dns::ZoneProblem>& zone_problems) {
  std::set<std::string> codes = CurrentCauseCodes();
  if (!catalog.code.empty()) codes.emplace(catalog.code);
  if (is_name_taken) codes.emplace(cause_code::kNameTaken);
  if (agent.access.enabled() && agent.visible->LacksAcls()) codes.emplace(cause_code::kAclsMissing);
  for (const dns::ZoneProblem& problem : zone_problems) {
    if (!problem.code.empty()) codes.insert(std::string(problem.code) + " " + problem.Key());
  }
  return codes;
}

// What the thread `gossip` knows of this agent; empty without it.
struct PoolView {
  std::optional<gossip::Member> self;
  bool is_join_rejected = false;
  size_t datacenters = 1;  // That this server knows of.
  size_t servers = 0;      // Of this datacenter that answer.
  gossip::Coordinate coordinate;
  std::map<std::string, Texts> statistics;
};

Texts PoolStatistics(const gossip::Pool& pool) {
  const gossip::Serf& serf = pool.serf();
  const auto count = [&](gossip::MemberStatus status) {
    return std::count_if(serf.members().begin(), serf.members().end(),
                         [status](const auto& entry) { return entry.second.status == status; });
  };
  return {{"coordinate_resets", absl::StrCat(serf.coordinate_resets())},
          {"encrypted", BoolText(!pool.keyring().empty())},
          {"event_queue", absl::StrCat(serf.events_queued())},
          {"event_time", absl::StrCat(serf.event_clock())},
          {"failed", absl::StrCat(count(gossip::MemberStatus::kFailed))},
          {"health_score", absl::StrCat(serf.swim().health_score())},
          {"intent_queue", absl::StrCat(serf.intents_queued())},
          // It may have found the pool in another way.
          {"join_error", serf.alive_count() > 1 ? "" : pool.join_error()},
          {"left", absl::StrCat(count(gossip::MemberStatus::kLeft))},
          {"member_time", absl::StrCat(serf.clock())},
          {"members", absl::StrCat(serf.members().size())},
          {"query_queue", absl::StrCat(serf.queries_queued())},
          {"query_time", absl::StrCat(serf.query_clock())}};
}

PoolView ViewPools(const Pools& gossip) {
  PoolView view;
  view.self = gossip.lan()->serf().self();
  view.coordinate = gossip.lan()->serf().coordinate();
  view.is_join_rejected =
      gossip.lan()->serf().alive_count() <= 1 && gossip.lan()->was_join_rejected();
  view.statistics["serf_lan"] = PoolStatistics(*gossip.lan());
  for (const auto& [name, member] : gossip.lan()->serf().members()) {
    const bool alive = member.status == gossip::MemberStatus::kAlive;
    if (alive && member.Tag("role") == "consul") ++view.servers;
  }
  if (gossip.wan() == nullptr) return view;
  view.statistics["serf_wan"] = PoolStatistics(*gossip.wan());
  std::set<std::string> datacenters;
  for (const auto& [name, member] : gossip.wan()->serf().members()) {
    datacenters.insert(member.Tag("dc"));
  }
  view.datacenters = std::max<size_t>(datacenters.size(), 1);
  return view;
}

// Each member must be an object or null, or Consul's Go library cannot decode the response.
Response Self(const AgentApi& agent, const LocalAgent& local, const PoolView& pools,
              const cluster::ConsensusStatus& raft, const CatalogState& catalog,
              const std::string& against, bool is_name_taken, JsonWriter json) {
  json.BeginObject();
  json.Key("Config");
  WriteConfig(agent, json);
  json.Key("DebugConfig");
  WriteDebugConfig(agent.config, agent.node_id, json);
  json.Key("Coord");
  WriteCoordinate(pools.coordinate, json);
  json.Key("Member");
  if (pools.self) {
    // Nomad looks for the version of the API here, too.
    gossip::Member self = *pools.self;
    self.tags["build"] = std::string(kApiVersion) + ":";
    WriteMember(self, json);
  } else {
    json.Null();
  }
  json.BeginObject("Stats");
  const std::vector<dns::ZoneProblem> zone_problems = agent.zone_problems();
  std::map<std::string, Texts> statistics =
      Statistics(agent, local, raft, catalog, against, zone_problems);
  if (agent.config.server) {
    statistics["consul"]["known_datacenters"] = absl::StrCat(pools.datacenters);
  } else {
    statistics["consul"]["known_servers"] = absl::StrCat(pools.servers);
  }
  statistics.insert(pools.statistics.begin(), pools.statistics.end());
  const Faults faults = CurrentFaults();
  for (const auto& [fault, cause] : faults) statistics["troubles"][fault.title()] = cause;
  for (const auto& [section, texts] : statistics) {
    json.Key(section);
    WriteTexts(texts, json);
  }
  json.EndObject();
  if (!faults.empty()) WriteFaults(faults, json);
  json.BeginObject("CauseCodes");
  for (const std::string& code : CauseCodes(agent, catalog, is_name_taken, zone_problems))
    json.BoolField(code, true);
  if (pools.is_join_rejected) json.BoolField(cause_code::kJoinRejected, true);
  if (catalog.code == cause_code::kNoLeader && raft.is_leader_elsewhere)
    json.BoolField(cause_code::kLeaderElsewhere, true);
  json.EndObject();
  json.BeginObject("Meta");
  const std::map<std::string, std::string> meta(local.node().meta().begin(),
                                                local.node().meta().end());
  for (const auto& [key, value] : meta) json.Field(key, value);
  json.EndObject();
  json.EndObject();
  return JsonResponse(json.Take());
}

Response Version(JsonWriter json) {
  json.BeginObject();
  json.Field("SHA", "");
  json.Field("BuildDate", "1970-01-01T00:00:01Z");
  json.Field("HumanVersion", kApiVersion);
  json.Field("FIPS", "");
  json.EndObject();
  return JsonResponse(json.Take());
}

void AnswerSelf(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  api.WithStatus([&api, &agent, exchange](const cluster::ConsensusStatus& status) {
    const auto answer = [&api, &agent, exchange, status](const PoolView& pools) {
      AnswerFromLocal(
          api, agent, exchange, NeverShort,
          [&api, &agent, pools, status,
           json = api.MakeJson(exchange->request())](LocalAgent& local) {
            const CatalogState catalog = ReadCatalogState(agent, api.context().catalog, status);
            std::string against;
            bool is_name_taken = false;
            {
              const Published<registry::Snapshot>::ReadGuard snapshot(
                  api.context().catalog.published());
              against = WhyNotInStanding(*snapshot, local.node());
              is_name_taken = IsNameTaken(*snapshot, local.node());
            }
            return Self(agent, local, pools, status, catalog, against, is_name_taken, json);
          });
    };
    if (agent.gossip == nullptr) return answer({});
    LoopMailbox::Post(agent.to_gossip, [&agent, answer, mailbox = api.mailbox()] {
      LoopMailbox::Post(mailbox, [answer, pools = ViewPools(*agent.gossip)] { answer(pools); });
    });
  });
}

void Reload(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  const auto respond = [mailbox = api.mailbox(), exchange](const absl::Status& status,
                                                           bool keeps_api = false) {
    Response response = status.ok() ? http::EmptyResponse(200)
                                    : http::TextResponse(500, std::string(status.message()));
    if (status.ok() && keeps_api) response.headers.emplace_back("X-Pharos-Keeps-API", "true");
    LoopMailbox::Post(mailbox, [exchange, response] { exchange->Respond(response); });
  };
  const absl::StatusOr<bool> restarts = http::ReadFlagParameter(exchange->request(), "restart");
  if (!restarts.ok()) return exchange->Respond(http::ErrorResponse(restarts.status()));
  if (*restarts) return agent.restart(respond);
  agent.reload(respond);
}

// Answered when the others know, so that whoever asked may take the machine away.
void Leave(http::Api& api, const AgentApi& agent, const Shared& exchange) {
  agent.leave([mailbox = api.mailbox(), exchange](const absl::Status& removed) {
    // Without a leader there is no quorum to lose, as when a whole datacenter is shut down.
    const Response response =
        absl::IsFailedPrecondition(removed)
            ? http::TextResponse(500, absl::StrCat("the server is stopping, but is still a voter: ",
                                                   removed.message()))
            : http::EmptyResponse(200);
    LoopMailbox::Post(mailbox, [exchange, response] { exchange->Respond(response); });
  });
}

// From the table that requests are routed by.
Response RouteList(const http::Router& router, JsonWriter json) {
  json.BeginArray();
  router.ForEachRoute([&json](const std::string& path, http::Method method, http::Right right) {
    json.BeginObject();
    json.Field("Path", path);
    json.Field("Method", http::MethodName(method));
    json.Field("Right", http::TextOf(right));
    json.EndObject();
  });
  json.EndArray();
  return JsonResponse(json.Take());
}

}  // namespace

void AddAgentRoutes(http::Api& api, const AgentApi& agent) {
  http::Router& router = api.router();
  const auto add = [&](http::Method method, const char* path, http::Right right, auto answer) {
    router.Add(method, path, right,
               [&api, &agent, answer](const Shared& exchange, const std::string& argument) {
                 exchange->Respond(answer(api, agent, *exchange, argument));
               });
  };
  router.Add(http::Method::kGet, "/v1/agent/self", http::kReadAgent,
             [&api, &agent](const Shared& exchange, const std::string&) {
               AnswerSelf(api, agent, exchange);
             });
  router.Add(
      http::Method::kPut, "/v1/agent/reload", http::kWriteAgent,
      [&api, &agent](const Shared& exchange, const std::string&) { Reload(api, agent, exchange); });
  router.Add(
      http::Method::kPut, "/v1/agent/leave", http::kWriteAgent,
      [&api, &agent](const Shared& exchange, const std::string&) { Leave(api, agent, exchange); });
  router.Add(http::Method::kGet, "/", http::Right::None(),
             [](const Shared& exchange, const std::string&) {
               exchange->Respond(http::TextResponse(200, http::kGreeting));
             });
  using A = http::Api&;
  using B = const AgentApi&;
  using T = const std::string&;
  add(http::Method::kGet, "/v1/agent/routes", http::kReadAgent, [](A a, B, Exchange& exchange, T) {
    return RouteList(a.router(), a.MakeJson(exchange.request()));
  });
  add(http::Method::kGet, "/v1/agent/version", http::kReadAgent,
      [](A a, B, Exchange& exchange, T) { return Version(a.MakeJson(exchange.request())); });
}

}  // namespace pharos::agent
