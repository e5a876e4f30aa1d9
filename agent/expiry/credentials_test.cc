#include "agent/expiry/credentials.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <string>

#include "base/check.h"
#include "base/owned.h"
#include "base/times.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {
namespace {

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

TEST(JudgeExpiry, SaysWhatHasExpiredOrSoonWill) {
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
      {"soon to expire", MakePem(now, -300 * day, 20 * day), false,
       "expires on 2030-06-09 00:00 UTC"},
      {"short-lived, and new", MakePem(now, -day / 4, day * 3 / 4), false, ""},
      {"not valid yet", MakePem(now, day, 300 * day), false,
       "is not valid before 2030-05-21 00:00 UTC"},
      {"a chain with one that has expired", good + old, false, "expired on 2030-05-10 00:00 UTC"},
      {"authorities of which one is valid", old + good, true, ""},
      {"authorities of which none is", old + old, true, "expired on 2030-05-10 00:00 UTC"},
  };
  for (const auto& row : kRows) {
    const std::optional<Validity> validity =
        row.authorities ? ValidityOfAuthorities(row.pem, "", now) : ValidityOfChain(row.pem, now);
    ASSERT_TRUE(validity.has_value()) << row.shows;
    const Validity read = validity.value_or(Validity());
    const Credential credential = {Credential::Kind::kCertificate, "", "", read, NoticeFor(read)};
    EXPECT_EQ(JudgeExpiry(credential, now).text, row.want) << row.shows;
  }
  EXPECT_FALSE(ValidityOfChain("nothing", now).has_value());
}

TEST(ValidityOfAuthorities, IsThatOfTheSignerThoughAnotherOfItsNameLastsLonger) {
  const CertificateAndKey ending =
      *CreateAuthority({.common_name = "CA", .days = 10, .domains = {}});
  const CertificateAndKey lasting =
      *CreateAuthority({.common_name = "CA", .days = 1000, .domains = {}});
  const std::string own =
      CreateCertificate(ending, {.common_name = "a", .dns_names = {}, .ip_addresses = {}})
          ->certificate;
  const std::string both = lasting.certificate + ending.certificate;
  const absl::Time now = WallTime::Now();
  EXPECT_LT(ValidityOfAuthorities(both, own, now).value_or(Validity()).end,
            now + absl::Hours(11 * 24));
  EXPECT_GT(ValidityOfAuthorities(both, "", now).value_or(Validity{.end = now}).end,
            now + absl::Hours(999 * 24));
  EXPECT_TRUE(LeadsTo(own, both));
  EXPECT_FALSE(LeadsTo(own, lasting.certificate));
}

}  // namespace
}  // namespace pharos::agent
