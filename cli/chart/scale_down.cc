#include "cli/chart/scale_down.h"

#include "base/text/text.h"

namespace pharos::agent::chart {

bool IsSurplus(std::string_view server, const std::string& stateful_set, int replicas) {
  const std::string prefix = stateful_set + "-";
  int ordinal = 0;
  return replicas > 0 && server.starts_with(prefix) &&
         ParseInteger(server.substr(prefix.size()), ordinal) && ordinal >= replicas;
}

ScaleDownStep NextScaleDownStep(const std::vector<RaftPeer>& peers, const std::string& own_name,
                                const std::string& stateful_set, int replicas) {
  using Kind = ScaleDownStep::Kind;
  const RaftPeer *next = nullptr, *unhealthy = nullptr, *unready_kept = nullptr;
  int kept = 0, ready_kept = 0;
  for (const RaftPeer& peer : peers) {
    if (!IsSurplus(peer.name, stateful_set, replicas)) {
      ++kept;
      const bool is_ready = peer.is_voter && peer.is_healthy;
      ready_kept += is_ready ? 1 : 0;
      if (!is_ready) unready_kept = &peer;
      continue;
    }
    if (peer.has_failed) return {Kind::kRemove, peer};
    if (!peer.is_healthy && peer.name != own_name) unhealthy = &peer;
    if (next == nullptr || peer.name > next->name) next = &peer;
  }
  if (next == nullptr) return {Kind::kStop};
  if (next->name != own_name) return {Kind::kWait, *next};
  // A server that fails to leave stops all the same, so it tries only when it will succeed.
  if (unhealthy != nullptr) return {Kind::kWait, *unhealthy};
  if (ready_kept <= kept / 2) return {Kind::kWait, unready_kept == nullptr ? *next : *unready_kept};
  return {Kind::kLeave};
}

}  // namespace pharos::agent::chart
