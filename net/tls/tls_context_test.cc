#include "net/tls/tls_context.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <filesystem>
#include <fstream>
#include <thread>

#include "net/tls/certificate_authority.h"

namespace pharos {
namespace {

std::string Refusal(const std::string& suites) {
  TlsSettings options;
  options.cipher_suites = suites;
  return std::string(MakeTlsContext(options, {}).status().message());
}

TEST(MakeTlsContext, TakesCipherSuitesByTheirNamesOfIana) {
  EXPECT_EQ(Refusal(""), "");
  EXPECT_EQ(Refusal("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "
                    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256"),
            "");
  EXPECT_EQ(Refusal("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,BOGUS"),
            "tls_cipher_suites contains \"BOGUS\"; expected names such as "
            "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256");
}

TEST(MakeTlsContext, OffersTheSuitesThatWereNamedAndNoOthers) {
  TlsSettings options;
  options.cipher_suites = "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384";
  const auto context = MakeTlsContext(options, {});
  ASSERT_TRUE(context.ok()) << context.status();
  const STACK_OF(SSL_CIPHER)* offered = SSL_CTX_get_ciphers(context->get());
  int before_tls_1_3 = 0;
  for (int i = 0; i < sk_SSL_CIPHER_num(offered); ++i) {
    const SSL_CIPHER* cipher = sk_SSL_CIPHER_value(offered, i);
    if (std::string_view(SSL_CIPHER_get_version(cipher)) == "TLSv1.3") continue;
    ++before_tls_1_3;
    EXPECT_STREQ(SSL_CIPHER_standard_name(cipher), "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384");
  }
  EXPECT_EQ(before_tls_1_3, 1);
}

TEST(MakeTlsContext, AcceptsAFileThatIsReplacedWhileItIsRead) {
  const auto new_pair = [] {
    const CertificateAndKey pair = *CreateAuthority({.common_name = "CA", .domains = {}});
    return pair.certificate + pair.key;
  };
  const std::string path = testing::TempDir() + "renewed-" + std::to_string(getpid());
  ASSERT_EQ(mkfifo(path.c_str(), 0600), 0);
  std::thread renewal([&] {
    std::ofstream being_read(path);
    std::filesystem::remove(path);
    std::ofstream(path) << new_pair();
    being_read << new_pair();
  });
  TlsSettings settings;
  settings.cert_file = settings.key_file = path;
  EXPECT_EQ(MakeTlsContext(settings, {}).status(), absl::OkStatus());
  renewal.join();
  std::filesystem::remove(path);
}

}  // namespace
}  // namespace pharos
