#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <openssl/bio.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>
#include <sstream>

#include "base/files/file.h"
#include "base/owned.h"
#include "cli/client/command.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {
namespace {

using testing::HasSubstr;

using Certificate = OwnedPtr<X509, X509_free>;

Certificate ReadCertificate(const std::string& path) {
  const std::string pem = ReadFile(path, 1 << 20).value_or("");
  BIO* const bio = BIO_new_mem_buf(pem.data(), static_cast<int>(pem.size()));
  Certificate read(PEM_read_bio_X509(bio, nullptr, nullptr, nullptr));
  BIO_free(bio);
  return read;
}

// What a TLS server or client finds when it verifies the certificate.
int Verify(const std::string& authority, const std::string& path, int purpose) {
  const Certificate trusted = ReadCertificate(authority), certificate = ReadCertificate(path);
  X509_STORE* const store = X509_STORE_new();
  X509_STORE_add_cert(store, trusted.get());
  X509_STORE_CTX* const context = X509_STORE_CTX_new();
  X509_STORE_CTX_init(context, store, certificate.get(), nullptr);
  X509_STORE_CTX_set_purpose(context, purpose);
  const int error = X509_verify_cert(context) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(context);
  X509_STORE_CTX_free(context);
  X509_STORE_free(store);
  return error;
}

class Tls : public testing::Test {
 protected:
  Tls() {
    folder_ = testing::TempDir() + "pharos-tls-" + std::to_string(getpid());
    std::filesystem::create_directories(folder_);
    std::filesystem::current_path(folder_);
  }
  ~Tls() override {
    std::filesystem::current_path(before_);
    std::filesystem::remove_all(folder_);
  }

  int Run(std::vector<std::string_view> arguments) {
    std::ostringstream out, err;
    const int status = RunTls(arguments, {.out = out, .err = err});
    out_ = out.str();
    err_ = err.str();
    return status;
  }

  std::filesystem::path folder_, before_ = std::filesystem::current_path();
  std::string out_, err_;
};

TEST_F(Tls, MakesTheFilesOfConsul) {
  ASSERT_EQ(Run({"ca", "create"}), 0) << err_;
  EXPECT_EQ(out_, "==> Saved consul-agent-ca.pem\n==> Saved consul-agent-ca-key.pem\n");
  EXPECT_EQ(Run({"ca", "create"}), 1);
  EXPECT_EQ(err_, "consul-agent-ca.pem already exists.\n");

  ASSERT_EQ(Run({"cert", "create", "-server", "-node", "one", "-additional-dnsname=x.example",
                 "-additional-ipaddress", "10.0.0.1"}),
            0)
      << err_;
  EXPECT_EQ(out_,
            "==> Using consul-agent-ca.pem and consul-agent-ca-key.pem\n"
            "==> Saved dc1-server-consul-0.pem\n==> Saved dc1-server-consul-0-key.pem\n");
  EXPECT_THAT(err_, HasSubstr("WARNING: Server Certificates grants authority"));
  const Certificate server = ReadCertificate("dc1-server-consul-0.pem");
  for (const char* const name :
       {"server.dc1.consul", "one.server.dc1.consul", "localhost", "x.example"}) {
    EXPECT_EQ(X509_check_host(server.get(), name, 0, 0, nullptr), 1) << name;
  }
  for (const char* const ip : {"127.0.0.1", "10.0.0.1"}) {
    EXPECT_EQ(X509_check_ip_asc(server.get(), ip, 0), 1) << ip;
  }
  const std::string ca = "consul-agent-ca.pem";
  EXPECT_EQ(Verify(ca, "dc1-server-consul-0.pem", X509_PURPOSE_SSL_SERVER), X509_V_OK);
  EXPECT_EQ(Verify(ca, "dc1-server-consul-0.pem", X509_PURPOSE_SSL_CLIENT), X509_V_OK);

  ASSERT_EQ(Run({"cert", "create", "-cli"}), 0) << err_;
  EXPECT_EQ(Verify(ca, "dc1-cli-consul-0.pem", X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  EXPECT_NE(Verify(ca, "dc1-cli-consul-0.pem", X509_PURPOSE_SSL_SERVER), X509_V_OK);
  ASSERT_EQ(Run({"cert", "create", "-server"}), 0) << err_;
  EXPECT_THAT(out_, HasSubstr("Saved dc1-server-consul-1.pem"));

  struct stat key {};
  ASSERT_EQ(stat("consul-agent-ca-key.pem", &key), 0);
  EXPECT_EQ(key.st_mode & 0777, 0600U);
}

TEST_F(Tls, RefusesWhatMakesNoCertificate) {
  ASSERT_EQ(Run({"ca", "create"}), 0);
  const struct {
    std::vector<std::string_view> arguments;
    std::string_view want;
  } kRows[] = {
      {{"cert", "create"}, "Please provide either -server, -client, or -cli"},
      {{"cert", "create", "-server", "-client"}, "Please provide either"},
      {{"cert", "create", "-client", "-node", "x"}, "-node requires -server"},
      {{"cert", "create", "-server", "-ca", "none.pem"}, "Error reading CA: "},
      {{"cert", "create", "-server", "-dc", "../x"}, "not a valid certificate name"},
      {{"cert", "create", "-server", "-additional-dnsname", "a,DNS:b"},
       "not a valid certificate name"},
      {{"cert", "create", "-server", "-additional-ipaddress", "10.0.0"}, "not an IP address"},
      {{"cert", "create", "-server", "-days", "0"}, "expected an integer of at least 1"},
      {{"ca", "create", "-domain", "a/b"}, "not a valid certificate name"},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(Run(row.arguments), 1);
    EXPECT_THAT(err_, HasSubstr(row.want));
  }
  EXPECT_FALSE(std::filesystem::exists("dc1-server-consul-0.pem"));
}

TEST_F(Tls, SignsOnlyForTheNamesThatTheAuthorityMay) {
  ASSERT_EQ(Run({"ca", "create", "-name-constraint", "-additional-name-constraint=example.com"}), 0)
      << err_;
  ASSERT_EQ(Run({"cert", "create", "-client", "-additional-dnsname=web.example.com"}), 0);
  EXPECT_EQ(Run({"cert", "create", "-client", "-additional-dnsname=web.example.org"}), 1);
  EXPECT_THAT(err_, HasSubstr("permitted subtree violation"));
  const std::string ca = "consul-agent-ca.pem";
  EXPECT_EQ(Verify(ca, "dc1-client-consul-0.pem", X509_PURPOSE_SSL_CLIENT), X509_V_OK);
  EXPECT_FALSE(std::filesystem::exists("dc1-client-consul-1.pem"));
}

TEST_F(Tls, ANewAuthorityLastsAsLongAsItsCertificates) {
  ASSERT_EQ(Run({"create", "-days=3650"}), 0) << err_;
  int days = 0, seconds = 0;
  ASN1_TIME_diff(&days, &seconds, nullptr,
                 X509_get0_notAfter(ReadCertificate("consul-agent-ca.pem").get()));
  EXPECT_GE(days, 3649);
}

TEST_F(Tls, MakesAllThatAClusterNeedsInOneStep) {
  ASSERT_EQ(Run({"create", "-dc", "east", "-servers=3"}), 0) << err_;
  for (const char* const name :
       {"consul-agent-ca", "east-server-consul-2", "east-client-consul-0", "east-cli-consul-0"}) {
    EXPECT_TRUE(std::filesystem::exists(std::string(name) + ".pem")) << name;
    EXPECT_TRUE(std::filesystem::exists(std::string(name) + "-key.pem")) << name;
  }
  EXPECT_THAT(out_, HasSubstr("east-server-consul-0.pem to /etc/pharos.d/server.pem"));
  EXPECT_THAT(out_, HasSubstr("cert_file       = \"/etc/pharos.d/server.pem\""));
  // Later ones are of the same authority.
  ASSERT_EQ(Run({"create", "-dc", "east", "-servers=0", "-agents=1"}), 0) << err_;
  EXPECT_EQ(Verify("consul-agent-ca.pem", "east-client-consul-1.pem", X509_PURPOSE_SSL_SERVER),
            X509_V_OK);
}

}  // namespace
}  // namespace pharos::agent
