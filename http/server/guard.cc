#include "http/server/guard.h"

#include <algorithm>
#include <optional>
#include <string_view>

#include "base/sockets/ip_address.h"

namespace pharos::http {
namespace {

constexpr char kForeignWrite[] =
    "Cross-origin write requests are not allowed. To allow this site, add the value of its Origin "
    "header to http_config.allowed_origins";
constexpr char kForeignRead[] =
    "Browsers may not reach this agent under this host name. To allow this site, add its origin "
    "(SCHEME://HOST:PORT) to http_config.allowed_origins";

// Probes, and the exchange of DNSSEC keys, which is routed only at the server port.
bool IsServedWhenClosed(std::string_view path) {
  return path == "/v1/status/ready" || path == "/v1/dns/ready" || path == "/v1/status/leader" ||
         path.starts_with("/secrets/dnssec/");
}

std::optional<IpAddress> AddressOfClient(const std::string& peer) {
  const absl::StatusOr<SocketAddress> address = ParseSocketAddress(peer, 0);
  return address.ok() ? std::optional(address->ip) : std::nullopt;
}

bool IsFromLoopback(const std::string& peer) {
  const std::optional<IpAddress> address = AddressOfClient(peer);
  return address && address->IsLoopback();
}

}  // namespace

absl::Status Guard::CheckOpen() const {
  return closed.empty() ? absl::OkStatus() : absl::PermissionDeniedError(closed);
}

bool Guard::MayWriteFrom(const std::string& peer) const {
  // The mode of a Unix socket decides who may use it.
  if (allow_writes_from.empty() || peer.empty()) return true;
  const std::optional<IpAddress> address = AddressOfClient(peer);
  return address && std::ranges::any_of(allow_writes_from, [&](const Cidr& block) {
           return block.Contains(*address);
         });
}

absl::Status Guard::Check(const Request& request) const {
  if (!closed.empty() && !IsServedWhenClosed(request.path)) return CheckOpen();
  if (request.method == Method::kGet || request.method == Method::kOptions) {
    // An agent that listens on the network has names that it cannot know.
    if (!IsReadByForeignPage(request, origins) || !IsFromLoopback(request.peer))
      return absl::OkStatus();
    return absl::PermissionDeniedError(kForeignRead);
  }
  if (!MayWriteFrom(request.peer)) return absl::PermissionDeniedError(kRestricted);
  if (!IsFromTrustedOrigin(request, origins)) return absl::PermissionDeniedError(kForeignWrite);
  return absl::OkStatus();
}

}  // namespace pharos::http
