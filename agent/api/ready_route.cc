// Readiness probes: /v1/dns/ready for DNS, and /v1/status/ready for the agent's part in its
// cluster.

#include <memory>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "agent/api/agent_api.h"
#include "agent/listen/visible_catalog.h"
#include "base/log/fault.h"
#include "cluster/catalog/replica_catalog.h"
#include "registry/snapshot/freshness.h"

namespace pharos::agent {
namespace {

// Empty if it is ready. A stale catalog is: otherwise an outage of the servers would take all
// agents out of service.
std::string WhyDnsIsNotReady(const cluster::CatalogAccess& catalog, const AgentApi& agent) {
  if (agent.answer_config() == nullptr) return "DNS is disabled (ports.dns)";
  const registry::Freshness freshness =
      agent.freshness == nullptr ? registry::Freshness::kFresh : agent.freshness->load();
  if (IsOnDemand(agent.config)) {
    if (!catalog.has_leader()) return "the agent reaches no server that has a leader";
  } else if (freshness == registry::Freshness::kAbsent || !catalog.freshness().is_whole()) {
    return "the agent has no catalog yet";
  }
  if (freshness == registry::Freshness::kExpired) {
    return "the catalog is older than dns_config.max_stale";
  }
  return agent.visible == nullptr ? "" : agent.visible->WhyNoToken();
}

http::Response ReadyUnless(const std::string& why) {
  return why.empty() ? http::TextResponse(200, "ready")
                     : http::TextResponse(503, "not ready: " + why);
}

std::string WhyServerIsNotReady(const cluster::ConsensusStatus& status) {
  if (!status.is_voter) return "this server is not a voter yet";
  if (!status.autopilot.known) return "the leader does not answer";
  return status.is_replacing ? "the server that this one replaces is still a voter" : "";
}

constexpr const char* kNotCaughtUp = "the agent has not caught up with the leader";

// Reads succeed a moment before DNS may use the catalog, and before it sees its token there.
void RespondOnceDnsIsCurrent(http::Api& api, const AgentApi& agent,
                             const std::shared_ptr<http::Exchange>& exchange) {
  const auto is_loading = [](const registry::SharedFreshness& shared) {
    const registry::Freshness freshness = shared.load();
    return freshness == registry::Freshness::kAbsent ||
           freshness == registry::Freshness::kCatchingUp;
  };
  if (agent.replica != nullptr && is_loading(agent.replica->freshness()))
    return exchange->Respond(ReadyUnless(kNotCaughtUp));
  if (agent.visible == nullptr || !is_loading(*agent.visible->source().freshness))
    return exchange->Respond(ReadyUnless(""));
  agent.visible->LookAgain([mailbox = api.mailbox(), exchange] {
    LoopMailbox::Post(mailbox, [exchange] { exchange->Respond(ReadyUnless("")); });
  });
}

// It depends on the other servers only through the leader, so one failure does not fail all probes.
void AnswerStatusReady(http::Api& api, const AgentApi& agent,
                       const std::shared_ptr<http::Exchange>& exchange) {
  constexpr absl::Duration kStuck = absl::Seconds(30);
  if (const absl::Duration age = agent.control_heartbeat.age(); age >= kStuck) {
    return exchange->Respond(ReadyUnless(absl::StrFormat(
        "the control loop has been stuck for %d s, so health checks and registrations have stopped",
        absl::ToInt64Seconds(age))));
  }
  cluster::CatalogAccess& catalog = api.context().catalog;
  for (const auto& [fault, cause] : CurrentFaults()) {
    // A leader stays only if no server can do better, and deletions must reach it.
    if ((StopsStoring(fault.kind) && !catalog.is_leader()) ||
        fault.kind == FaultKind::kCannotListen)
      return exchange->Respond(ReadyUnless(fault.title()));
  }
  if (!catalog.has_leader()) return exchange->Respond(ReadyUnless("no leader is known"));
  if (agent.dns_has_predecessor()) return exchange->Respond(ReadyUnless("DNS is restarting"));
  const auto respond = [&api, &agent, mailbox = api.mailbox(), exchange](const std::string& why) {
    LoopMailbox::Post(mailbox, [&api, &agent, exchange, why] {
      why.empty() ? RespondOnceDnsIsCurrent(api, agent, exchange)
                  : exchange->Respond(ReadyUnless(why));
    });
  };
  const auto on_read = [&catalog, respond,
                        needs_vote = agent.replica == nullptr &&
                                     !agent.config.dev_mode](const absl::Status& read) {
    if (!read.ok()) return respond(kNotCaughtUp);
    catalog.WithStatus(cluster::CatalogAccess::View::kLeaders,
                       [respond, needs_vote](const cluster::ConsensusStatus& status) {
                         if (status.is_stopping) return respond("this server is stopping");
                         respond(needs_vote ? WhyServerIsNotReady(status) : "");
                       });
  };
  catalog.WhenReadable(cluster::ReadMode::kDefault, on_read);
}

}  // namespace

void AddReadyRoute(http::Api& api, const AgentApi& agent) {
  api.router().Add(
      http::Method::kGet, "/v1/dns/ready", http::Right::None(),
      [&api, &agent](const std::shared_ptr<http::Exchange>& exchange, const std::string&) {
        exchange->Respond(ReadyUnless(WhyDnsIsNotReady(api.context().catalog, agent)));
      });
  api.router().Add(http::Method::kGet, "/v1/status/ready", http::Right::None(),
                   [&api, &agent](const std::shared_ptr<http::Exchange>& exchange,
                                  const std::string&) { AnswerStatusReady(api, agent, exchange); });
}

}  // namespace pharos::agent
