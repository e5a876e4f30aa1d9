#include "http/doh/doh_message.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "base/text/text.h"
#include "dns/transport/framing.h"
#include "dns/wire/record_cursor.h"
#include "dns/wire/types.h"

namespace pharos::http {
namespace {

constexpr DohError kDohNotFound = {404, "Not found; expected the path /dns-query\n"};
constexpr DohError kDohWrongMethod = {405, "Method not allowed; expected GET or POST\n"};
constexpr DohError kDohWrongType = {415,
                                    "Unsupported Content-Type; expected application/dns-message\n"};
constexpr DohError kDohNotBase64 = {
    400, "Missing or invalid parameter dns; expected a DNS query in base64url\n"};
constexpr DohError kDohWrongClient = {400, "Invalid X-Forwarded-For; expected IP addresses\n"};

bool IsDnsMessageType(std::string_view content_type) {
  if (content_type == kDnsMessageType) return true;
  const std::string_view type = TrimSpace(content_type.substr(0, content_type.find(';')));
  return absl::EqualsIgnoreCase({type.data(), type.size()},
                                {kDnsMessageType.data(), kDnsMessageType.size()});
}

bool DecodeBase64Url(std::string_view text, std::string& decoded) {
  // Abseil would skip the blanks that the plus signs of ordinary base64 have become.
  return !text.empty() && IsAlphanumericOr("-_=", text) &&
         absl::WebSafeBase64Unescape({text.data(), text.size()}, &decoded);
}

bool IsTrustedProxy(const IpAddress& address, std::span<const Cidr> proxies) {
  return std::ranges::any_of(proxies, [&](const Cidr& proxy) { return proxy.Contains(address); });
}

// Each proxy appends its peer, so anything left of the first other address is that client's claim.
std::optional<IpAddress> FindForwardedClient(std::string_view list, std::span<const Cidr> proxies) {
  while (true) {
    const size_t comma = list.rfind(',');
    const bool is_first = comma == std::string_view::npos;
    const std::string_view entry = TrimSpace(is_first ? list : list.substr(comma + 1));
    // Some proxies add the port.
    const absl::StatusOr<SocketAddress> address = ParseSocketAddress(entry, dns::kDnsPort);
    if (!address.ok()) return std::nullopt;
    if (!IsTrustedProxy(address->ip, proxies)) return address->ip;
    if (is_first) return dns::kUnknownClient;
    list = list.substr(0, comma);
  }
}

}  // namespace

DohQuery DecodeDohRequest(const DohRequest& request, const IpAddress& peer,
                          std::span<const Cidr> trusted_proxies, std::string& decoded) {
  if (request.path != kDohPath) return {.error = kDohNotFound};
  DohQuery query;
  if (request.method == Method::kPost) {
    if (!IsDnsMessageType(request.content_type)) return {.error = kDohWrongType};
    query.message = AsOctets(request.body);
  } else if (request.method == Method::kGet) {
    if (!DecodeBase64Url(request.dns_parameter, decoded)) return {.error = kDohNotBase64};
    query.message = AsOctets(decoded);
  } else {
    return {.error = kDohWrongMethod};
  }
  if (query.message.size() > dns::kMessageOctetsMax) return {.error = kDohTooLarge};
  if (query.message.size() < dns::kHeaderOctets) return {.error = kDohNotAQuery};
  if (request.forwarded_for.empty() || !IsTrustedProxy(peer, trusted_proxies)) return query;
  query.client = FindForwardedClient(request.forwarded_for, trusted_proxies);
  return query.client ? query : DohQuery{.error = kDohWrongClient};
}

uint32_t DohMaxAgeSeconds(Octets response) {
  std::optional<uint32_t> smallest;
  const auto note = [&smallest](uint32_t ttl_s) {
    smallest = std::min(smallest.value_or(ttl_s), ttl_s);
  };
  for (dns::RecordCursor cursor(response);
       cursor.Next() && cursor.record().section != dns::Section::kAdditional;) {
    if (cursor.record().section == dns::Section::kAnswer) {
      note(cursor.record().ttl_s());
    } else if (cursor.record().type == dns::RrType::kSoa &&
               cursor.record().rdata.size() >= sizeof(uint32_t)) {
      const uint32_t minimum_s = LoadU32(cursor.record().rdata.last(sizeof(uint32_t)).data());
      note(std::min(cursor.record().ttl_s(), minimum_s));
    }
  }
  return smallest.value_or(0);
}

}  // namespace pharos::http
