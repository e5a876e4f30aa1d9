// Answers from the catalog of another datacenter: one that the name gives, the nearest that has the
// service, or the next that a prepared query fails over to.
#pragma once

#include <memory>
#include <optional>

#include "dns/answer/pending_reply.h"

namespace pharos::dns {

inline constexpr ExtendedError kCandidateUnreachable = {InfoCode::kNoReachableAuthority,
                                                        "a candidate datacenter is unreachable"};
inline constexpr ExtendedError kStaleDatacenter = {
    InfoCode::kStaleAnswer, "the datacenter is unreachable: serving its last known data"};

// Whose rights count in another datacenter's parts, which nobody has filtered: those of the
// prepared query in `queries` (may be null), or else the agent's. Null: nothing is hidden.
std::shared_ptr<const acl::Authorizer> ViewerElsewhere(PendingReply& reply,
                                                       const registry::Snapshot* queries);

Handled AnswerOtherDatacenter(PendingReply& reply);

// For a name in a datacenter that is not in the list.
Handled DenyDatacenter(PendingReply& reply);

// For a prepared query without instances here. SERVFAIL if a datacenter that may have some cannot
// be reached; nullopt if none has any, or the query does not fail over.
std::optional<Handled> FailOver(PendingReply& reply);

}  // namespace pharos::dns
