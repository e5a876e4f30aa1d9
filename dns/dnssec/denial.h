// Finds out what a signed reply must deny, by asking the code that answers queries. Denials
// therefore agree with answers, also under ACLs and for other datacenters.
#pragma once

#include <optional>

#include "dns/answer/answer.h"

namespace pharos::dns {

// NXDOMAIN or NOERROR if the client of `like` would get that and no records for this name and
// type, with the DO bit. nullopt if it would get records, or the agent cannot tell at once.
std::optional<Rcode> NegativeRcode(const Query& like, const Name& name, RrType type,
                                   const AnswerContext& context);

// For a name that got NXDOMAIN for the type of `like`: whether it may exist for another type.
bool MayExistForSrv(const Query& like, const Name& name, const AnswerContext& context);

// For a name below `zone` that does not exist: the first missing name on the way down to it from
// the closest name that exists (the "next closer name" of RFC 5155 section 1.3).
Name FirstMissingName(const Query& like, Name missing, const Name& zone,
                      const AnswerContext& context);

}  // namespace pharos::dns
