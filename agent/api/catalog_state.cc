#include "agent/api/catalog_state.h"

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "base/log/cause_code.h"
#include "base/times.h"
#include "cluster/catalog/replica_catalog.h"

namespace pharos::agent {
namespace {

using registry::Freshness;

std::string WordOf(Freshness freshness) {
  switch (freshness) {
    case Freshness::kAbsent:
      return "absent";
    case Freshness::kFresh:
      return "fresh";
    case Freshness::kStale:
    case Freshness::kCatchingUp:
      return "stale";
    case Freshness::kExpired:
      break;
  }
  return "expired";
}

// To be put behind "no server leads".
std::string WhyNoElection(const cluster::ConsensusStatus& status) {
  return status.why_no_election.empty() ? "" : "; " + status.why_no_election;
}

std::string_view CodeOfNotReached(const cluster::ReplicaCatalog::Reach& reach,
                                  bool refuses_servers) {
  const bool leaderless = std::ranges::any_of(reach.unreached, [](const auto& server) {
    return server.second == cluster::ServerLink::kKnowsNoLeader;
  });
  if (leaderless) return cause_code::kNoLeader;
  return refuses_servers && !reach.unreached.empty() ? cause_code::kOtherCluster : "";
}

std::string WhyNotReached(const cluster::ReplicaCatalog::Reach& reach, std::string_view code,
                          const cluster::ConsensusStatus& status) {
  if (reach.unreached.empty()) return "no server is known: no retry_join address has responded";
  const std::string servers = absl::StrJoin(reach.unreached, ", ", absl::PairFormatter(" "));
  if (code == cause_code::kNoLeader) return "no server leads: " + servers + WhyNoElection(status);
  if (code == cause_code::kOtherCluster) return "no server is followed: " + servers;
  return "no server is reachable: " + servers;
}

}  // namespace

CatalogState ReadCatalogState(const AgentApi& agent, const cluster::CatalogAccess& catalog,
                              const cluster::ConsensusStatus& status) {
  Freshness freshness = agent.freshness == nullptr ? Freshness::kFresh : agent.freshness->load();
  if (agent.replica == nullptr) {
    if (freshness == Freshness::kFresh) return {.word = WordOf(freshness), .age = {}, .why = {}};
    const bool has_leader = catalog.has_leader();
    return {
        .word = WordOf(freshness),
        .age = freshness == Freshness::kAbsent ? absl::InfiniteDuration() : catalog.last_contact(),
        .why = has_leader ? "this server has not caught up yet"
                          : "no server leads" + WhyNoElection(status),
        .code = has_leader ? "" : cause_code::kNoLeader};
  }
  const cluster::ReplicaCatalog::Reach reach = agent.replica->reach();
  // An on-demand agent that has cached nothing calls it fresh: there is nothing that could be old.
  if (reach.fresh_at == MonotonicTime::InfinitePast()) freshness = Freshness::kAbsent;
  if (freshness == Freshness::kFresh) return {.word = WordOf(freshness), .age = {}, .why = {}};
  const std::string_view code = CodeOfNotReached(reach, agent.replica->refuses_servers());
  return {.word = WordOf(freshness),
          .age = MonotonicTime::Now() - reach.fresh_at,
          .why = WhyNotReached(reach, code, status),
          .code = code};
}

}  // namespace pharos::agent
