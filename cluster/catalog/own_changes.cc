#include "cluster/catalog/own_changes.h"

#include <algorithm>

#include "base/log/log.h"

namespace pharos::cluster {

// An agent names its node, with the ID, in every change of it (cluster/members/node_claims.h).
bool OwnChanges::IsOwn(const catalog::v1::Command& command) const {
  if (command.has_register_()) return command.register_().node().id() == node_id_;
  return std::ranges::any_of(command.batch().commands(),
                             [this](const auto& single) { return IsOwn(single); });
}

void OwnChanges::ApplyWaiting(StateMachine& state) {
  applied_ = true;
  for (const catalog::v1::Command& command : std::exchange(waiting_, {})) {
    if (const absl::Status applied = state.ApplyLocally(command); !applied.ok()) {
      PHAROS_LOG(kDebug, "agent.server", "A change has no effect until a leader commits it: %s",
                 std::string(applied.message()));
    }
  }
}

bool OwnChanges::Discard(StateMachine& state) {
  if (!std::exchange(applied_, false)) return false;
  state.DiscardLocalChanges();
  return true;
}

}  // namespace pharos::cluster
