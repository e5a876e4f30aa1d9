// Where a message becomes a reply: start reading here.
#pragma once

#include "base/octets.h"
#include "dns/answer/answer.h"
#include "dns/wire/query.h"

namespace pharos::dns {

// One message from a client, from request octets to reply octets. `query` is filled for outcomes
// that continue later (kForward, kResolve); it borrows from `request`. Neither blocks nor, for
// names of ours that need no resolving, allocates.
Handled HandleQuery(Octets request, const AnswerContext& context, Query& query,
                    MutableOctets reply);
// The same for a message that ParseQuery has read.
Handled HandleParsedQuery(ParseResult parsed, const AnswerContext& context, Query& query,
                          MutableOctets reply);

// Checks the client's cookie and decides the reply's options, for a query with EDNS. Returns
// whether the question is to be answered, rather than get BADVERS or BADCOOKIE. HandleQuery calls
// it; a second call does not check the cookie again.
bool AcceptEdns(const AnswerContext& context, Edns& edns);

}  // namespace pharos::dns
