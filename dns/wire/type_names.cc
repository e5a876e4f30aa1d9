#include "dns/wire/type_names.h"

#include <array>
#include <utility>

#include "absl/strings/str_format.h"

namespace pharos::dns {

std::string TypeName(RrType type) {
  static constexpr std::pair<int, const char*> kNames[] = {
      {1, "A"},      {2, "NS"},     {5, "CNAME"},   {6, "SOA"},   {12, "PTR"},
      {15, "MX"},    {16, "TXT"},   {28, "AAAA"},   {33, "SRV"},  {35, "NAPTR"},
      {39, "DNAME"}, {43, "DS"},    {48, "DNSKEY"}, {64, "SVCB"}, {65, "HTTPS"},
      {251, "IXFR"}, {252, "AXFR"}, {255, "ANY"},   {257, "CAA"}};
  for (const auto& [number, name] : kNames) {
    if (static_cast<int>(type) == number) return name;
  }
  return absl::StrFormat("TYPE%d", static_cast<uint16_t>(type));
}

std::string RcodeName(Rcode rcode) {
  static constexpr std::array<const char*, 6> kNames = {"NOERROR",  "FORMERR", "SERVFAIL",
                                                        "NXDOMAIN", "NOTIMP",  "REFUSED"};
  const auto number = static_cast<uint16_t>(rcode);
  if (number == 16) return "BADVERS";
  if (number == 23) return "BADCOOKIE";
  return number < kNames.size() ? kNames[number] : absl::StrFormat("RCODE%d", number);
}

}  // namespace pharos::dns
