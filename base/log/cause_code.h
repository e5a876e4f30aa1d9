// Codes for the causes that change what `doctor` or the web interface advises. /v1/agent/self lists
// those that apply under `CauseCodes`, beside the texts that describe them. They must never change.
#pragma once

#include <string>
#include <string_view>

#include "absl/status/status.h"

namespace pharos {

namespace cause_code {

inline constexpr char kAclsMissing[] = "acls-missing";  // So the DNS token cannot be verified.
// A member has refused the join, as it does if the gossip keys differ.
inline constexpr char kJoinRejected[] = "join-rejected";
// With kNoLeader: another server has a leader, so a recovery would split the cluster.
inline constexpr char kLeaderElsewhere[] = "leader-elsewhere";
inline constexpr char kNameTaken[] = "name-taken";
inline constexpr char kNoLeader[] = "no-leader";            // The servers themselves say so.
inline constexpr char kOtherCluster[] = "other-cluster";    // Only its servers answer.
inline constexpr char kNeedsRecovery[] = "needs-recovery";  // No other server has the Raft log.
inline constexpr char kStateFull[] = "state-full";
// Each of these is followed by a space and the key of a dns::ZoneProblem.
inline constexpr char kZoneToken[] = "zone-token";
inline constexpr char kZoneSettings[] = "zone-settings";

}  // namespace cause_code

// For the cause of a fault. An empty code adds nothing.
absl::Status WithCauseCode(absl::Status cause, std::string_view code);
std::string CauseCodeOf(const absl::Status& cause);

}  // namespace pharos
