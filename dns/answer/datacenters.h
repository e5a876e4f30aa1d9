// Answers from the catalog of another datacenter: one that the name gives, the nearest that has the
// service, or the next that a prepared query fails over to.
#pragma once

#include <optional>

#include "dns/answer/pending_reply.h"

namespace pharos::dns {

Handled AnswerOtherDatacenter(PendingReply& reply);

// For a name in a datacenter that is not in the list.
Handled DenyDatacenter(PendingReply& reply);

// For a prepared query without instances here. SERVFAIL if a datacenter that may have some cannot
// be reached; nullopt if none has any, or the query does not fail over.
std::optional<Handled> FailOver(PendingReply& reply);

}  // namespace pharos::dns
