// /v1/dns/ready: whether DNS answers queries for services, for readiness probes.

#include <memory>
#include <string>
#include <utility>

#include "agent/api/agent_api.h"
#include "agent/listen/visible_catalog.h"
#include "registry/freshness.h"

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
  } else if (freshness == registry::Freshness::kAbsent ||
             catalog.knowledge() == cluster::Knowledge::kNothing) {
    return "the agent has no catalog yet";
  }
  if (freshness == registry::Freshness::kExpired) {
    return "the catalog is older than dns_config.max_stale";
  }
  const dns::QuestionRights* const rights =
      agent.visible == nullptr ? nullptr : agent.visible->source().rights;
  return rights == nullptr || rights->has_token ? "" : "the agent's DNS token does not exist";
}

}  // namespace

void AddReadyRoute(http::Api& api, const AgentApi& agent) {
  api.router().Add(
      http::Method::kGet, "/v1/dns/ready", http::Right::None(),
      [&api, &agent](const std::shared_ptr<http::Exchange>& exchange, const std::string&) {
        const std::string why = WhyDnsIsNotReady(api.context().catalog, agent);
        exchange->Respond(why.empty() ? http::TextResponse(200, "ready")
                                      : http::TextResponse(503, "not ready: " + why));
      });
}

}  // namespace pharos::agent
