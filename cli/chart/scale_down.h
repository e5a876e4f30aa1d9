// What a stopping server does so that its StatefulSet can shrink without losing the quorum. The
// surplus servers leave one at a time, and the others keep running until that is done. No I/O.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace pharos::agent::chart {

struct RaftPeer {
  std::string id, name;
  bool is_voter = false, is_healthy = false, has_failed = false;
};

struct ScaleDownStep {
  enum class Kind { kStop, kWait, kRemove, kLeave } kind = Kind::kStop;
  RaftPeer peer{};  // Which to wait for, or to remove.
};

// Whether `server` is a pod of `stateful_set` that `replicas` leaves no room for. With none, the
// cluster is only stopped.
bool IsSurplus(std::string_view server, const std::string& stateful_set, int replicas);

ScaleDownStep NextScaleDownStep(const std::vector<RaftPeer>& peers, const std::string& own_name,
                                const std::string& stateful_set, int replicas);

}  // namespace pharos::agent::chart
