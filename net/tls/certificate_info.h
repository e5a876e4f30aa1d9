// What PEM certificates say about their lifetimes and their issuers.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/time/time.h"

namespace pharos {

struct Validity {
  absl::Time begin = absl::InfinitePast(), end = absl::InfiniteFuture();
};

struct CertificateInfo {
  std::string pem;  // This certificate alone.
  std::string common_name;
  std::string fingerprint;  // SHA-1, in hexadecimal with colons.
  Validity validity;
};

// In their order. Other PEM blocks, such as keys, are skipped.
std::vector<CertificateInfo> ReadCertificates(std::string_view pem);

// The validity of the certificate in `chain` that ends first, unless another is not valid yet at
// `now`. nullopt if there is none.
std::optional<Validity> ValidityOfChain(std::string_view chain, absl::Time now);

// The same for the CAs in `authorities` that have signed `chain`, directly or not. If none has, or
// `chain` is empty, it is that of the CA that lasts longest.
std::optional<Validity> ValidityOfAuthorities(std::string_view authorities, std::string_view chain,
                                              absl::Time now);

// Whether a CA in `authorities` is one of the certificates of `chain`, or has signed one.
bool LeadsTo(std::string_view chain, std::string_view authorities);

}  // namespace pharos
