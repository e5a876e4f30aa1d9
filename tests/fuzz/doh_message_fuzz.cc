// The parts of a DoH request, separated by line breaks; and the same bytes as a DNS response.
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "absl/strings/str_split.h"
#include "base/check.h"
#include "dns/wire/padding.h"
#include "dns/wire/types.h"
#include "http/doh/doh_message.h"

namespace pharos::http {
namespace {

void DecodeParts(const std::string& text) {
  std::vector<std::string> parts = absl::StrSplit(text, absl::MaxSplits('\n', 3));
  parts.resize(4);
  const std::vector<Cidr> proxies = {Cidr::Parse("10.0.0.0/8").value_or(Cidr())};
  for (const Method method : {Method::kGet, Method::kPost}) {
    for (const uint8_t network : {uint8_t{10}, uint8_t{11}}) {
      std::string decoded;
      const DohQuery query =
          DecodeDohRequest({method, kDohPath, parts[0], parts[1], parts[2], parts[3]},
                           IpAddress::V4({network, 0, 0, 1}), proxies, decoded);
      if (query.error) continue;
      CHECK(query.message.size() >= dns::kHeaderOctets &&
            query.message.size() <= dns::kMessageOctetsMax);
      CHECK(query.client.has_value() == (network == 10 && !parts[2].empty()));
    }
  }
}

void PadAsResponse(Octets response) {
  std::vector<uint8_t> buffer(response.begin(), response.end());
  buffer.resize(dns::kMessageOctetsMax);
  const size_t octets = dns::PadResponse(buffer, response.size(), 0);
  CHECK(octets == response.size() || octets == buffer.size() ||
        octets % dns::kResponsePaddingBlockOctets == 0);
  static_cast<void>(DohMaxAgeSeconds(response));
}

}  // namespace
}  // namespace pharos::http

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  pharos::http::DecodeParts(std::string(pharos::AsText({data, size})));
  if (size <= pharos::dns::kMessageOctetsMax) pharos::http::PadAsResponse({data, size});
  return 0;
}
