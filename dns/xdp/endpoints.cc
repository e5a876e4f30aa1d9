#include "dns/xdp/endpoints.h"

namespace pharos::dns {

bool Receives(const SocketAddress& bound, const SocketAddress& local) {
  return bound.port == local.port &&
         (bound.ip.IsUnspecified() ? bound.ip.is_v4() == local.ip.is_v4() : bound.ip == local.ip);
}

bool TakesAddressesOf(const Link& owner, int link_index) {
  return owner.index == link_index || owner.is_loopback ||
         (owner.kind == "dummy" && !owner.has_master);
}

std::vector<SocketAddress> ListEndpoints(std::span<const IpAddress> addresses,
                                         std::span<const SocketAddress> listening) {
  std::vector<SocketAddress> endpoints;
  for (const IpAddress& ip : addresses) {
    for (const SocketAddress& bound : listening) {
      const SocketAddress endpoint{.ip = ip, .port = bound.port};
      if (Receives(bound, endpoint)) endpoints.push_back(endpoint);
    }
  }
  return endpoints;
}

}  // namespace pharos::dns
