#include "base/text/url.h"

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_format.h"

namespace pharos {

std::string EncodePathPart(std::string_view text) {
  // As they are, these would be steps in the path (RFC 3986 section 5.2.4).
  if (text == ".") return "%2E";
  if (text == "..") return "%2E%2E";
  std::string encoded;
  for (const char c : text) {
    const auto octet = static_cast<unsigned char>(c);
    if (absl::ascii_isalnum(octet) || absl::StrContains("-_.~:", c)) {
      encoded += c;
    } else {
      absl::StrAppendFormat(&encoded, "%%%02X", octet);
    }
  }
  return encoded;
}

}  // namespace pharos
