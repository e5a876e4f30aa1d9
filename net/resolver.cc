#include "net/resolver.h"

#include <netdb.h>

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "base/sockets/ip_address.h"

namespace pharos::net {
namespace {

constexpr size_t kAddressesMax = 16;

absl::StatusOr<SocketAddresses> WithPort(const std::string& host, uint16_t port,
                                         HostAddresses found) {
  // RFC 6761 section 6.3. Only some machines know these names, or list both addresses.
  if (absl::EqualsIgnoreCase(host, "localhost") ||
      (found.addresses.empty() && absl::EndsWithIgnoreCase(host, ".localhost"))) {
    for (const char* loopback : {"127.0.0.1", "::1"}) {
      const SocketAddress address = *ParseSocketAddress(loopback, port);
      const auto is_it = [&address](const sockaddr_storage& each) {
        return SocketAddress::FromSockaddr(each).ip == address.ip;
      };
      if (std::ranges::none_of(found.addresses, is_it))
        address.ToSockaddr(found.addresses.emplace_back());
    }
  }
  if (found.addresses.empty()) {
    const bool is_unknown =
        found.error == 0 || found.error == EAI_NONAME || found.error == EAI_NODATA;
    return absl::UnavailableError(absl::StrFormat(
        "lookup %s: %s", host,
        is_unknown ? "no such host" : absl::AsciiStrToLower(gai_strerror(found.error))));
  }
  if (found.addresses.size() > kAddressesMax) found.addresses.resize(kAddressesMax);
  // In place, so that the zone of a link-local address stays.
  for (sockaddr_storage& address : found.addresses) {
    if (address.ss_family == AF_INET) {
      reinterpret_cast<sockaddr_in&>(address).sin_port = htons(port);
    } else {
      reinterpret_cast<sockaddr_in6&>(address).sin6_port = htons(port);
    }
  }
  return std::move(found.addresses);
}

}  // namespace

std::optional<absl::StatusOr<SocketAddresses>> Resolver::Start(const std::string& host,
                                                               uint16_t port, Done done) {
  if (const std::optional<IpAddress> ip = IpAddress::Parse(host)) {
    sockaddr_storage address{};
    SocketAddress{.ip = *ip, .port = port}.ToSockaddr(address);
    return SocketAddresses{address};
  }
  lookup_ = std::make_unique<HostLookup>(loop_, host,
                                         [host, port, done = std::move(done)](HostAddresses found) {
                                           done(WithPort(host, port, std::move(found)));
                                         });
  return std::nullopt;
}

std::string SocketAddressText(const sockaddr_storage& address) {
  return SocketAddress::FromSockaddr(address).ToString();
}

std::string ErrorText(int uv_error) { return absl::AsciiStrToLower(uv_strerror(uv_error)); }

}  // namespace pharos::net
