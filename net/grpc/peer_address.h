// The address of a gRPC call's peer.
#pragma once

#include <optional>
#include <string>

#include "absl/strings/str_replace.h"
#include "base/sockets/ip_address.h"

namespace pharos::net {

// Of a peer as gRPC names it, such as `ipv4:10.0.0.9:4711`. Null for a Unix socket.
inline std::optional<IpAddress> PeerAddress(const std::string& peer) {
  if (!peer.starts_with("ipv4:") && !peer.starts_with("ipv6:")) return std::nullopt;
  const absl::StatusOr<SocketAddress> address = ParseSocketAddress(
      absl::StrReplaceAll(peer.substr(peer.find(':') + 1), {{"%5B", "["}, {"%5D", "]"}}), 0);
  return address.ok() ? std::optional(address->ip) : std::nullopt;
}

}  // namespace pharos::net
