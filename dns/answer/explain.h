// Describes each step of an answer for `pharos explain`. Call these only if Lookup::explains():
// they allocate, and some look at the whole catalog.
#pragma once

#include "dns/answer/instance_choice.h"
#include "dns/answer/pending_reply.h"
#include "registry/snapshot/prepared_query.h"
#include "registry/steering/steering.h"

namespace pharos::dns {

// How the name was parsed.
void ExplainForm(const Lookup& lookup);
void ExplainQuery(const Lookup& lookup, const registry::ResolvedQuery& resolved);
void ExplainSteering(const Lookup& lookup, const registry::Steering& steering);
// `catalog` is the one that has them.
void ExplainCandidates(const Lookup& lookup, const registry::Snapshot& catalog,
                       const Candidates& candidates);
// The host name that a CNAME leads to.
void ExplainTarget(const Lookup& lookup, const Name& target);
void ExplainCut(const PendingReply& reply, size_t shown, size_t available, size_t count_limit);
// `why` is the reply's extended error, or null.
void ExplainReply(const PendingReply& reply, Rcode rcode, bool truncated, const ExtendedError* why);

// What was asked for and is not there: a name, a datacenter, or a form of name in our zones.
void ExplainMissing(const Lookup& lookup);
void ExplainDatacenter(const Lookup& lookup);
void ExplainZone(const Lookup& lookup);

}  // namespace pharos::dns
