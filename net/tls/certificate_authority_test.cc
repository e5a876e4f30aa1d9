#include "net/tls/certificate_authority.h"

#include <gtest/gtest.h>

#include "absl/time/clock.h"

namespace pharos {
namespace {

constexpr char kServerName[] = "server.dc1.consul";

class IssuedCertificate : public testing::Test {
 protected:
  std::string IssuedBy(const CertificateAndKey& issuer) const {
    return *IssueCertificate(issuer, {.node = kServerName,
                                      .public_key = keys_.public_key,
                                      .dns_names = {kServerName},
                                      .lifetime = absl::Hours(2)});
  }

  const KeyPair keys_ = *CreateKeyPair();
  const CertificateAndKey authority_ = *CreateAuthority({.common_name = "CA", .domains = {}});
  const CertificateAndKey server_ = *CreateCertificate(
      authority_, {.common_name = kServerName, .dns_names = {kServerName}, .ip_addresses = {}});
};

TEST_F(IssuedCertificate, NeverMakesAServer) {
  EXPECT_TRUE(CanBeServer(server_.certificate, kServerName));
  EXPECT_FALSE(CanBeServer(server_.certificate, "server.dc2.consul"));
  for (const CertificateAndKey& issuer : {authority_, server_}) {
    EXPECT_FALSE(CanBeServer(IssuedBy(issuer), kServerName));
    EXPECT_FALSE(CanBeServer(IssuedBy(issuer), ""));
  }
}

TEST_F(IssuedCertificate, IsAProxyCertificateUnlessACaSigns) {
  EXPECT_TRUE(IsProxyCertificate(IssuedBy(server_)));
  EXPECT_FALSE(IsProxyCertificate(IssuedBy(authority_)));
}

TEST_F(IssuedCertificate, ComesWithoutAKeyThatIsInTheIssuersFile) {
  const std::string both = server_.key + server_.certificate;
  const std::string chain = IssuedBy({.certificate = both, .key = both});
  EXPECT_TRUE(chain.ends_with(server_.certificate));
  EXPECT_EQ(chain.find("PRIVATE"), std::string::npos);
}

TEST_F(IssuedCertificate, IsRenewedAfterHalfOfItsTime) {
  const absl::Duration left = HalfLifeOf(IssuedBy(server_)) - absl::Now();
  EXPECT_NEAR(absl::ToDoubleMinutes(left), 60, 5);
  EXPECT_EQ(HalfLifeOf("no certificate"), absl::InfinitePast());
}

}  // namespace
}  // namespace pharos
