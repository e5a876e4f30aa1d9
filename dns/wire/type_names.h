// The mnemonics of record types and response codes.
#pragma once

#include <string>

#include "dns/wire/types.h"

namespace pharos::dns {

// "SRV", or "TYPE99" (RFC 3597 section 5).
std::string TypeName(RrType type);
// "NXDOMAIN", or "RCODE9".
std::string RcodeName(Rcode rcode);

}  // namespace pharos::dns
