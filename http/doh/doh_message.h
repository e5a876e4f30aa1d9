// DNS messages in HTTP requests and responses (RFC 8484 section 4), for any version of HTTP.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/octets.h"
#include "base/sockets/cidr.h"
#include "base/sockets/ip_address.h"
#include "http/server/message.h"

namespace pharos::http {

inline constexpr std::string_view kDohPath = "/dns-query";
inline constexpr std::string_view kDnsMessageType = "application/dns-message";
inline constexpr std::string_view kDohMethods = "GET, POST";

// Borrowed from a request.
struct DohRequest {
  Method method = Method::kGet;
  std::string_view path = {};
  std::string_view dns_parameter = {};
  std::string_view content_type = {};
  std::string_view forwarded_for = {};  // All X-Forwarded-For headers, joined by commas.
  std::string_view body = {};
};

struct DohError {
  int status;
  std::string_view text;
};
inline constexpr DohError kDohTooLarge = {413, "Query too large; expected at most 65535 bytes\n"};
// Also for a message that DNS drops.
inline constexpr DohError kDohNotAQuery = {400, "The message is not a DNS query\n"};

struct DohQuery {
  std::optional<DohError> error = std::nullopt;    // If set, the rest is not.
  Octets message = {};                             // In the body, or in `decoded`.
  std::optional<IpAddress> client = std::nullopt;  // If a trusted proxy has named one.
};

// `peer` is the other end of the connection. The client of a trusted proxy is the rightmost address
// of X-Forwarded-For that is not a trusted proxy, or else dns::kUnknownClient. An entry that is not
// an address is an error.
DohQuery DecodeDohRequest(const DohRequest& request, const IpAddress& peer,
                          std::span<const Cidr> trusted_proxies, std::string& decoded);

// How long HTTP caches may keep a DNS response (RFC 8484 section 5.1): the smallest TTL of the
// answer section and the negative TTL (RFC 2308 section 5). 0 if it has neither.
uint32_t DohMaxAgeSeconds(Octets response);

}  // namespace pharos::http
