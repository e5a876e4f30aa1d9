// What DNS may rely on in a transport. Code asks for the property that it needs.
#pragma once

#include "base/sockets/socket.h"

namespace pharos::dns {

// One query may have several responses, on a connection whose idle timeout DNS can state.
constexpr bool IsStream(Transport transport) {
  return transport == Transport::kTcp || transport == Transport::kTls;
}
// A handshake has shown that the client's address is not spoofed.
constexpr bool VerifiesClientAddress(Transport transport) { return transport != Transport::kUdp; }
// A response may have 65,535 bytes, whatever size the query advertises.
constexpr bool CarriesAnySize(Transport transport) { return transport != Transport::kUdp; }
constexpr bool IsEncrypted(Transport transport) {
  return transport == Transport::kTls || transport == Transport::kHttps;
}

// For logs and metrics.
constexpr const char* TransportName(Transport transport) {
  switch (transport) {
    case Transport::kUdp:
      return "udp";
    case Transport::kTcp:
      return "tcp";
    case Transport::kTls:
      return "tls";
    case Transport::kHttps:
      return "https";
  }
  return "";
}

}  // namespace pharos::dns
