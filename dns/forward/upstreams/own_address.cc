#include "dns/forward/upstreams/own_address.h"

#include <algorithm>

#include "absl/strings/str_format.h"

namespace pharos::dns {
namespace {

bool IsOwn(const SocketAddress& upstream, const SocketAddress& listening,
           std::span<const IpAddress> local_ips) {
  if (upstream.port != listening.port) return false;
  // To connect to the unspecified address is to connect to this machine's loopback.
  const bool loopback = upstream.ip.IsLoopback() || upstream.ip.IsUnspecified();
  if (!listening.ip.IsUnspecified()) {
    return upstream.ip == listening.ip ||
           (upstream.ip.IsUnspecified() && listening.ip.IsLoopback());
  }
  // Docker redirects port 53 of this address to its own resolver.
  if (upstream == SocketAddress{IpAddress::V4({127, 0, 0, 11}), 53}) return false;
  return loopback || std::ranges::find(local_ips, upstream.ip) != local_ips.end();
}

}  // namespace

bool IsOwnAddress(const Upstream& upstream, std::span<const SocketAddress> listening,
                  std::span<const IpAddress> local_ips) {
  return upstream.file.empty() && std::ranges::any_of(listening, [&](const SocketAddress& own) {
           return IsOwn(upstream.address, own, local_ips);
         });
}

absl::Status RejectOwnAddresses(std::string_view key, std::span<const Upstream> upstreams,
                                std::span<const SocketAddress> listening,
                                std::span<const IpAddress> local_ips) {
  for (const Upstream& upstream : upstreams) {
    for (const SocketAddress& own : listening) {
      if (!IsOwnAddress(upstream, {&own, 1}, local_ips)) continue;
      return absl::InvalidArgumentError(absl::StrFormat(
          "%s: %s is this agent's own address (it listens on %s); expected another server", key,
          upstream.ToString(), own.ToString()));
    }
  }
  return absl::OkStatus();
}

}  // namespace pharos::dns
