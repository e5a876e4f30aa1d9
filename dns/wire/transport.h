// What DNS may rely on in a transport. Code asks for the property that it needs.
#pragma once

#include "base/socket.h"

namespace pharos::dns {

// Messages travel over a connection, so one query may have several responses.
constexpr bool IsStream(Transport transport) { return transport == Transport::kTcp; }
// A handshake has shown that the client's address is not spoofed.
constexpr bool VerifiesClientAddress(Transport transport) { return IsStream(transport); }
// A response may have 65,535 bytes, whatever size the query advertises.
constexpr bool CarriesAnySize(Transport transport) { return IsStream(transport); }

}  // namespace pharos::dns
