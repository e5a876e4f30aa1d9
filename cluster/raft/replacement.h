// The one rule for giving up state that works (a catalog, ACLs or signing keys) for state that
// another agent offers (docs/decisions/0051-replacing-what-works.md).
#pragma once

#include <cstdint>
#include <string>

#include "absl/time/time.h"

namespace pharos::cluster {

struct Provenance {
  std::string cluster_id;  // Empty: unknown, because an earlier version did not say.
  uint64_t version = 0;    // Grows with each change within one cluster.
};

enum class Replacement { kAccepted, kOlder, kForeign };

// Accepts what comes from the same cluster and is not older, and what an operator has confirmed. A
// later recovery of a cluster is newer than all that came before it, whatever the versions.
Replacement JudgeReplacement(const Provenance& current, const Provenance& offered,
                             bool is_confirmed = false);

// Whether a cluster that was founded, recovered or restored `age` ago is meant to take the place of
// one that has had no leader for `leaderless`. If both worked at the same time, it is not: it is a
// test, a drill or a mistake. Both are durations, so the clocks of the two need not agree.
inline bool IsSuccessor(absl::Duration age, absl::Duration leaderless) { return age < leaderless; }

}  // namespace pharos::cluster
