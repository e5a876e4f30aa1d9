#include "dns/testing/query_shapes.h"

#include <array>

#include "dns/wire/name.h"
#include "dns/wire/put_octets.h"

namespace pharos::dns {
namespace {

using Bytes = std::vector<uint8_t>;

Bytes Option(EdnsOption code, Octets data = {}) {
  Bytes option;
  PutU16(option, static_cast<uint16_t>(code));
  PutU16(option, data.size());
  Put(option, data);
  return option;
}

}  // namespace

std::vector<Bytes> QueryShapes(const std::string& name, RrType type, const CookieSettings& cookies,
                               const IpAddress& client, absl::Time now) {
  const std::array<uint8_t, kClientCookieOctets> client_cookie = {1, 2, 3, 4, 5, 6, 7, 8};
  Cookie valid;
  CookieMaker(cookies).Check(client_cookie, client, now, valid);
  Cookie wrong = valid;
  wrong.back() ^= 1;
  const struct {
    uint16_t flags;
    uint16_t udp_octets;  // 0: no EDNS.
    bool dnssec_ok;
    Bytes options;
  } shapes[] = {
      {kFlagRd, 0, false, {}},            // glibc
      {kFlagRd | kFlagAd, 0, false, {}},  // kdig
      {kFlagRd, 512, false, {}},          // HAProxy
      {kFlagRd, 1232, false, {}},         // Go
      {kFlagRd, 65508, false, {}},        // systemd-resolved
      {kFlagCd, 1232, true, {}},          // unbound
      {kFlagRd | kFlagAd, 1232, false, Option(EdnsOption::kCookie, client_cookie)},  // dig
      {kFlagRd | kFlagCd, 1232, true, Option(EdnsOption::kCookie, valid)},           // BIND
      {kFlagRd, 512, true, Option(EdnsOption::kCookie, wrong)},
      {kFlagRd, 600, false, Option(EdnsOption::kNsid)},
      {kFlagRd, 4096, false, Option(EdnsOption::kClientSubnet, Bytes{0, 1, 24, 0, 10, 0, 0})},
      {kFlagRd, 1232, false, Option(EdnsOption::kTcpKeepalive)},
      {kFlagRd, 1232, false, Option(EdnsOption{12}, Bytes(20))},
  };
  std::vector<Bytes> messages;
  for (const auto& shape : shapes) {
    Bytes& message = messages.emplace_back();
    const size_t additional = shape.udp_octets != 0 ? 1 : 0;
    for (const size_t field : std::array<size_t, 6>{0x1234, shape.flags, 1, 0, 0, additional}) {
      PutU16(message, field);
    }
    Put(message, Name::FromText(name)->wire());
    PutU16(message, static_cast<uint16_t>(type));
    PutU16(message, static_cast<uint16_t>(RrClass::kIn));
    if (additional == 0) continue;
    message.push_back(0);
    for (const size_t field :
         std::array<size_t, 5>{static_cast<uint16_t>(RrType::kOpt), shape.udp_octets, 0,
                               shape.dnssec_ok ? 0x8000U : 0U, shape.options.size()}) {
      PutU16(message, field);
    }
    Put(message, shape.options);
  }
  return messages;
}

}  // namespace pharos::dns
