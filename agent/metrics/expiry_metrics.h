// The certificates and tokens that an agent depends on, and the time that each has left.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "agent/metrics/families.h"
#include "net/tls/certificate_info.h"

namespace pharos::agent {

struct Credential {
  enum class Kind : uint8_t { kCertificate, kAuthority, kToken, kReviewerToken, kDnssecKeys };
  Kind kind = Kind::kCertificate;
  std::string name;  // Its configuration key, or the name of its auth method.
  std::string file;  // Empty if it is in none.
  Validity validity;
  absl::Duration notice;  // How long before its end the operator is warned.
};

void CollectExpiry(const std::vector<Credential>& credentials, absl::Time now, Families& families);

}  // namespace pharos::agent
