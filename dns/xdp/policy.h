// Routing rules and IPsec policies whose effect on a response a route lookup does not show. The
// queries of the clients that they may apply to are passed to the kernel. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/strings/str_cat.h"
#include "base/sockets/cidr.h"
#include "base/sockets/ip_address.h"

namespace pharos::dns {

inline std::optional<Cidr> PrefixOf(const IpAddress& ip, size_t bits) {
  return Cidr::Parse(absl::StrCat(ip.ToString(), "/", bits));
}

struct KernelPolicy {
  // Whether it may apply to responses from `endpoint`.
  bool Covers(const SocketAddress& endpoint) const {
    return endpoint.ip.is_v4() == is_v4 && (!local || local->Contains(endpoint.ip)) &&
           endpoint.port >= first_port && endpoint.port <= last_port;
  }
  bool Covers(const SocketAddress& endpoint, const IpAddress& client) const {
    return Covers(endpoint) && (!clients || clients->Contains(client));
  }
  bool IsOnlyFor(const IpAddress& client) const {
    return clients && clients == PrefixOf(client, 8 * client.octets().size());
  }

  bool is_v4 = true;
  std::optional<Cidr> local = {}, clients = {};     // Null: all addresses.
  uint16_t first_port = 0, last_port = UINT16_MAX;  // Local.
  std::string description = {};                     // A sentence without its full stop.
  std::string show_command = {};
};

}  // namespace pharos::dns
