#include "agent/listen/certificates.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <string>

#include "base/check.h"
#include "base/owned.h"

namespace pharos::agent {
namespace {

using testing::IsEmpty;
using testing::StartsWith;

// A certificate that is valid from `begin` to `end`, both relative to `now`.
std::string MakePem(absl::Time now, absl::Duration begin, absl::Duration end) {
  const OwnedPtr<EVP_PKEY, EVP_PKEY_free> key(EVP_EC_gen("P-256"));
  const OwnedPtr<X509, X509_free> certificate(X509_new());
  ASN1_TIME_set(X509_getm_notBefore(certificate.get()), absl::ToTimeT(now + begin));
  ASN1_TIME_set(X509_getm_notAfter(certificate.get()), absl::ToTimeT(now + end));
  X509_set_pubkey(certificate.get(), key.get());
  CHECK(X509_sign(certificate.get(), key.get(), EVP_sha256()) > 0);
  const OwnedPtr<BIO, BIO_free> out(BIO_new(BIO_s_mem()));
  CHECK(PEM_write_bio_X509(out.get(), certificate.get()) == 1);
  char* octets = nullptr;
  const auto count = static_cast<size_t>(BIO_get_mem_data(out.get(), &octets));
  return std::string(octets, count);
}

TEST(JudgeCertificates, SaysWhatHasExpiredOrSoonWill) {
  const absl::Time now = absl::FromCivil(absl::CivilDay(2030, 5, 20), absl::UTCTimeZone());
  const absl::Duration day = absl::Hours(24);
  const std::string good = MakePem(now, -10 * day, 300 * day);
  const std::string old = MakePem(now, -40 * day, -10 * day);
  const struct {
    std::string shows, pem;
    bool authorities;
    std::string want;
  } kRows[] = {
      {"valid for long", good, false, ""},
      {"expired", old, false, "expired on 2030-05-10 00:00 UTC"},
      {"soon to expire", MakePem(now, -300 * day, 20 * day), false, "expires on 2030-06-09"},
      {"short-lived, and new", MakePem(now, -day / 4, day * 3 / 4), false, ""},
      {"not valid yet", MakePem(now, day, 300 * day), false, "is not valid before 2030-05-21"},
      {"a chain with one that has expired", good + old, false, "expired on"},
      {"authorities of which one is valid", old + good, true, ""},
      {"authorities of which none is", old + old, true, "expired on"},
      {"no certificate", "nothing", false, ""},
  };
  for (const auto& row : kRows) {
    const std::string judged = JudgeCertificates(row.pem, row.authorities, now);
    if (row.want.empty()) {
      EXPECT_THAT(judged, IsEmpty()) << row.shows;
    } else {
      EXPECT_THAT(judged, StartsWith(row.want)) << row.shows;
    }
  }
}

TEST(CertificatesOf, NamesEachFileInUseOnce) {
  Config config;
  const TlsSettings files = {
      .ca_file = "ca", .ca_path = "", .cert_file = "cert", .key_file = "key"};
  config.grpc.tls = config.cluster.tls = files;
  config.cluster.verify_incoming = true;
  config.ports.grpc_tls = -1;
  ASSERT_EQ(CertificatesOf(config).size(), 2U);
  EXPECT_EQ(CertificatesOf(config)[0].key, "tls.internal_rpc.cert_file");
  config.ports.grpc_tls = 8503;
  ASSERT_EQ(CertificatesOf(config).size(), 2U);
  EXPECT_EQ(CertificatesOf(config)[0].key, "tls.grpc.cert_file");
}

}  // namespace
}  // namespace pharos::agent
