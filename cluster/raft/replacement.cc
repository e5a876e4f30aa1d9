#include "cluster/raft/replacement.h"

#include "cluster/raft/cluster_id.h"

namespace pharos::cluster {

Replacement JudgeReplacement(const Provenance& current, const Provenance& offered,
                             bool is_confirmed) {
  const std::string &ours = current.cluster_id, &theirs = offered.cluster_id;
  if (is_confirmed || IsLaterRecovery(theirs, ours)) return Replacement::kAccepted;
  if (IsLaterRecovery(ours, theirs)) return Replacement::kOlder;
  if (!ours.empty() && !theirs.empty() && ours != theirs) return Replacement::kForeign;
  return offered.version < current.version ? Replacement::kOlder : Replacement::kAccepted;
}

}  // namespace pharos::cluster
