#include "net/tls/certificate_info.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/owned.h"
#include "net/tls/issuers.h"

namespace pharos {
namespace {

using OwnedX509 = OwnedPtr<X509, X509_free>;

std::vector<OwnedX509> ParseAll(std::string_view pem) {
  std::vector<OwnedX509> all;
  if (pem.empty()) return all;
  const OwnedPtr<BIO, BIO_free> input(BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size())));
  while (X509* const next = PEM_read_bio_X509(input.get(), nullptr, nullptr, nullptr)) {
    all.emplace_back(next);
  }
  ERR_clear_error();
  return all;
}

Validity ValidityOf(const X509* certificate) {
  const auto convert = [](const ASN1_TIME* time) {
    std::tm parts{};
    return ASN1_TIME_to_tm(time, &parts) == 1 ? absl::FromTM(parts, absl::UTCTimeZone())
                                              : absl::UnixEpoch();
  };
  return {.begin = convert(X509_get0_notBefore(certificate)),
          .end = convert(X509_get0_notAfter(certificate))};
}

// Greater is better: valid now, and for longer.
std::pair<bool, absl::Time> RankOf(const Validity& validity, absl::Time now) {
  return {validity.begin <= now && now <= validity.end, validity.end};
}

void KeepWorse(const X509* certificate, absl::Time now, std::optional<Validity>& worst) {
  const Validity validity = ValidityOf(certificate);
  if (!worst || RankOf(validity, now) < RankOf(*worst, now)) worst = validity;
}

// Null if there is none. A null `certificate` stands for any.
X509* BestIssuer(const std::vector<OwnedX509>& authorities, X509* certificate, absl::Time now) {
  X509* best = nullptr;
  for (const OwnedX509& authority : authorities) {
    if (certificate != nullptr && !HasSigned(authority.get(), certificate)) continue;
    if (best == nullptr ||
        RankOf(ValidityOf(best), now) < RankOf(ValidityOf(authority.get()), now)) {
      best = authority.get();
    }
  }
  return best;
}

}  // namespace

std::vector<CertificateInfo> ReadCertificates(std::string_view pem) {
  std::vector<CertificateInfo> all;
  for (const OwnedX509& certificate : ParseAll(pem)) {
    CertificateInfo& info = all.emplace_back();
    info.validity = ValidityOf(certificate.get());
    const OwnedPtr<BIO, BIO_free> out(BIO_new(BIO_s_mem()));
    PEM_write_bio_X509(out.get(), certificate.get());
    info.pem.resize(BIO_ctrl_pending(out.get()));
    BIO_read(out.get(), info.pem.data(), static_cast<int>(info.pem.size()));
    std::array<char, 256> name{};
    X509_NAME_get_text_by_NID(X509_get_subject_name(certificate.get()), NID_commonName, name.data(),
                              name.size());
    info.common_name = name.data();
    std::array<uint8_t, SHA_DIGEST_LENGTH> digest{};
    X509_digest(certificate.get(), EVP_sha1(), digest.data(), nullptr);
    for (const uint8_t byte : digest) {
      absl::StrAppendFormat(&info.fingerprint, "%s%02x", info.fingerprint.empty() ? "" : ":", byte);
    }
  }
  return all;
}

std::optional<Validity> ValidityOfChain(std::string_view chain, absl::Time now) {
  std::optional<Validity> worst;
  for (const OwnedX509& certificate : ParseAll(chain)) KeepWorse(certificate.get(), now, worst);
  return worst;
}

std::optional<Validity> ValidityOfAuthorities(std::string_view authorities, std::string_view chain,
                                              absl::Time now) {
  const std::vector<OwnedX509> trusted = ParseAll(authorities), shown = ParseAll(chain);
  X509* authority = nullptr;
  for (const OwnedX509& certificate : shown) {
    if (authority == nullptr) authority = BestIssuer(trusted, certificate.get(), now);
  }
  if (authority == nullptr) authority = BestIssuer(trusted, nullptr, now);
  std::optional<Validity> worst;
  // The limit ends a cycle of cross-signed CAs.
  for (size_t depth = 0; authority != nullptr && depth < trusted.size(); ++depth) {
    KeepWorse(authority, now, worst);
    if (HasSigned(authority, authority)) break;
    authority = BestIssuer(trusted, authority, now);
  }
  return worst;
}

bool LeadsTo(std::string_view chain, std::string_view authorities) {
  const std::vector<OwnedX509> trusted = ParseAll(authorities);
  return std::ranges::any_of(ParseAll(chain), [&trusted](const OwnedX509& certificate) {
    return std::ranges::any_of(trusted, [&certificate](const OwnedX509& authority) {
      return X509_cmp(authority.get(), certificate.get()) == 0 ||
             HasSigned(authority.get(), certificate.get());
    });
  });
}

}  // namespace pharos
