// Names that no recursor is to be asked about, as everybody knows what they stand for (RFC 6761).
#pragma once

#include <optional>

#include "dns/forward/upstreams/resolver.h"

namespace pharos::dns {

// Whether the name is one of these: `localhost`, `invalid`, `onion` and `resolver.arpa`, all below
// them, and the reverse names of loopback addresses.
bool IsSpecialName(const Name& qname);

// What there is to say about such a name; nullopt for any other. Names at and below `localhost`
// have the loopback addresses (RFC 6761 section 6.3), below `invalid` (section 6.4) and `onion`
// (RFC 7686) there is nothing. Names in `resolver.arpa` have no records: a recursor's would direct
// clients to its own encrypted service, past the agent (RFC 9462 sections 6.1 and 6.4).
std::optional<UpstreamAnswer> AnswerSpecialName(const UpstreamQuestion& question);

// NXDOMAIN, or NODATA with `exists`, with the SOA record of a zone that nobody serves (RFC 6303
// section 3). `ttl_s`: how long that may be kept.
UpstreamAnswer MakeDenial(const Name& zone, bool exists, uint32_t ttl_s);

}  // namespace pharos::dns
