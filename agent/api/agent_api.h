// The routes of /v1/agent, added to each HTTP thread's API; one file each group.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "acl/access_control.h"
#include "agent/listen/dns_cache.h"
#include "agent/local/local_agent.h"
#include "agent/pool/pools.h"
#include "agent/pool/user_events.h"
#include "agent/tokens/acl_replication.h"
#include "base/threads/loop_heartbeat.h"
#include "base/times.h"
#include "config/config.h"
#include "dns/answer/names/answer_config.h"
#include "dns/transfer/zone_problem.h"
#include "http/api/api.h"
#include "net/tls/tls_source.h"
#include "registry/snapshot/freshness.h"

namespace pharos::dns {
class XdpFrontEnd;
}

namespace pharos::cluster {
class ReplicaCatalog;
}

namespace pharos::acl {
class Verifiers;
}  // namespace pharos::acl

namespace pharos::agent {

class AclRouter;
class KeyKeeper;
class UnresolvedHosts;
class VisibleCatalog;

// What the routes are about; outlives the HTTP server.
struct AgentApi {
  LocalAgent& local;
  // For work on the threads `control` and `gossip` (null without a pool). Both are closed before
  // any Api ends, so such work may use its Api.
  std::shared_ptr<LoopMailbox> to_control, to_gossip;
  const LoopHeartbeat& control_heartbeat;
  acl::AccessControl& access;  // Who may do what, and the tokens that this agent has.
  Config config;               // As started: what a reload may change is asked of `local`.
  std::string node_id;
  // On the control loop: what was counted, for Prometheus and as JSON.
  std::function<std::string()> metrics_text;
  std::function<std::string(JsonWriter)> metrics_json;
  // Any thread: how DNS answers now; null where it is not served.
  std::function<std::shared_ptr<const dns::AnswerConfig>()> answer_config;
  const UnresolvedHosts* unresolved_hosts;                       // Null where DNS is not served.
  std::function<std::vector<dns::ZoneProblem>()> zone_problems;  // Any thread.
  dns::XdpFrontEnd* xdp;                                         // Null unless it is configured.
  // Any thread: whether DNS has yet to take over from the program before a restart.
  std::function<bool()> dns_has_predecessor;
  // Of the catalog; null: it is always as new as it gets.
  const registry::SharedFreshness* freshness;
  VisibleCatalog* visible;                 // What questions see; null: all of the catalog.
  const cluster::ReplicaCatalog* replica;  // Null: this agent is a server.
  // Of a server whose access control is another datacenter's; else null.
  const AclReplication* acl_replication;
  KeyKeeper* key_keeper;  // Null on a client agent.
  acl::Verifiers& verifiers;
  // Any thread: calls `listener` with that of each interval as one line, on the control loop,
  // until it returns false.
  std::function<void(std::function<bool(const std::string&)> listener)> follow_metrics;
  std::shared_ptr<TlsSource> peer_tls;  // Of connections to other agents.
  DnsCache& dns_cache;
  Pools* gossip;  // Null: this agent is in no pool.
  UserEvents& events;
  // Any thread: the agent's own tokens have changed; calls back, on any thread, once that counts.
  std::function<void(std::function<void()>)> take_tokens;
  // Any thread: takes on the configuration files anew, and calls back on any thread when that is
  // done or has failed.
  std::function<void(std::function<void(absl::Status)>)> reload;
  // The same for a start of the program anew; calls back before it begins. `keeps_api`: the HTTP
  // API will be reachable in the same way afterwards.
  std::function<void(std::function<void(absl::Status, bool keeps_api)>)> restart;
  // Any thread: stops the agent in good order, after it has left its cluster; calls back, on any
  // thread, between the two.
  std::function<void(std::function<void(absl::Status)>)> leave;
  WallTime started = WallTime::Now();
};

// Tokens, policies and roles, as servers have them; and the agent's own tokens.
void AddAclRoutes(http::Api& api, const AgentApi& agent);
void AddLoginRoutes(http::Api& api, const AgentApi& agent,
                    const std::shared_ptr<AclRouter>& routes);
void AddTokenRoutes(http::Api& api, const AgentApi& agent);
// What whoever asks may do.
void AddAuthorizeRoute(http::Api& api);
// Services, checks and maintenance at this agent.
void AddLocalRoutes(http::Api& api, const AgentApi& agent);
void AddRegistrationRoutes(http::Api& api, const AgentApi& agent);
// The agent itself and its machine.
void AddAgentRoutes(http::Api& api, const AgentApi& agent);
void AddHostRoute(http::Api& api, const AgentApi& agent);
void AddMonitorRoute(http::Api& api);
void AddDnsRoutes(http::Api& api, const AgentApi& agent);
void AddDnssecRoutes(http::Api& api, const AgentApi& agent);
void AddDefaultPolicyRoute(http::Api& api, const AgentApi& agent);
void AddRestoreRoute(http::Api& api, const AgentApi& agent);
void AddMetricsRoutes(http::Api& api, const AgentApi& agent);
// Services as targets for Prometheus, and their health as metrics.
void AddTargetRoutes(http::Api& api);
void AddExplainRoute(http::Api& api, const AgentApi& agent);
void AddReadyRoute(http::Api& api, const AgentApi& agent);
// What keeps this agent from other datacenters.
void AddDatacenterRoutes(http::Api& api);
// The members of the pools, and their keys.
void AddGossipRoutes(http::Api& api, const AgentApi& agent);
void AddKeyringRoutes(http::Api& api, const AgentApi& agent);
// The CA of auto_encrypt.
void AddAuthorityRoutes(http::Api& api, const AgentApi& agent);
// User events and network coordinates, which other datacenters may be asked about.
void AddEventRoutes(http::Api& api, const AgentApi& agent);
void AddCoordinateRoutes(http::Api& api, const AgentApi& agent);

// As objects of Consul's API.
void WriteMember(const gossip::Member& member, JsonWriter& json);
void WriteCoordinate(const gossip::Coordinate& coordinate, JsonWriter& json);

// Runs `work` on the control loop, and answers with what it returns. `is_short` is as for
// LoopMailbox::Dispatch.
using IsShort = bool (*)(const LocalAgent&);
inline bool AlwaysShort(const LocalAgent&) { return true; }
inline bool NeverShort(const LocalAgent&) { return false; }
void AnswerFromLocal(http::Api& api, const AgentApi& agent,
                     const std::shared_ptr<http::Exchange>& exchange, IsShort is_short,
                     std::function<http::Response(LocalAgent&)> work);

}  // namespace pharos::agent
