#include "net/tls/issuers.h"

#include <gtest/gtest.h>
#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/octets.h"
#include "base/owned.h"

namespace pharos {
namespace {

// A certificate without key identifiers, and its key.
struct Unidentified {
  using Extensions = std::vector<std::pair<int, const char*>>;

  // Without an issuer, it signs itself.
  Unidentified(std::string_view name, const Unidentified* issuer, const Extensions& extensions,
               long seconds_left = 3600) {
    X509* const own = certificate.get();
    X509_set_version(own, X509_VERSION_3);
    X509_gmtime_adj(X509_getm_notBefore(own), -7200);
    X509_gmtime_adj(X509_getm_notAfter(own), seconds_left);
    X509_set_pubkey(own, key.get());
    X509_NAME_add_entry_by_txt(X509_get_subject_name(own), "O", MBSTRING_ASC, AsOctets(name).data(),
                               static_cast<int>(name.size()), -1, 0);
    if (issuer == nullptr) issuer = this;
    X509_set_issuer_name(own, X509_get_subject_name(issuer->certificate.get()));
    for (const auto& [id, value] : extensions) {
      const OwnedPtr<X509_EXTENSION, X509_EXTENSION_free> extension(
          X509V3_EXT_conf_nid(nullptr, nullptr, id, value));
      EXPECT_EQ(X509_add_ext(own, extension.get(), -1), 1);
    }
    EXPECT_GT(X509_sign(own, issuer->key.get(), EVP_sha256()), 0);
  }

  OwnedPtr<EVP_PKEY, EVP_PKEY_free> key{EVP_PKEY_Q_keygen(nullptr, nullptr, "EC", "P-256")};
  OwnedPtr<X509, X509_free> certificate{X509_new()};
};

// The result for a server named web.example.
int VerifyAgainst(const std::vector<const Unidentified*>& trusted, const Unidentified& peer) {
  const OwnedPtr<X509_STORE, X509_STORE_free> store(X509_STORE_new());
  X509_STORE_set_flags(store.get(), X509_V_FLAG_PARTIAL_CHAIN);
  FindIssuersBySignature(store.get());
  for (const Unidentified* each : trusted)
    X509_STORE_add_cert(store.get(), each->certificate.get());
  const OwnedPtr<X509_STORE_CTX, X509_STORE_CTX_free> context(X509_STORE_CTX_new());
  X509_STORE_CTX_init(context.get(), store.get(), peer.certificate.get(), nullptr);
  X509_STORE_CTX_set_default(context.get(), "ssl_server");
  X509_VERIFY_PARAM_set1_host(X509_STORE_CTX_get0_param(context.get()), "web.example", 0);
  ERR_clear_error();
  const bool is_valid = X509_verify_cert(context.get()) == 1;
  const int error = X509_STORE_CTX_get_error(context.get());
  EXPECT_EQ(is_valid, error == X509_V_OK);
  EXPECT_TRUE(!is_valid || ERR_peek_error() == 0);
  ERR_clear_error();
  return error;
}

TEST(FindIssuersBySignature, AcceptsOnlyValidChainsWhateverTheirNames) {
  const std::pair is_ca(NID_basic_constraints, "CA:TRUE");
  const std::pair web(NID_subject_alt_name, "DNS:web.example");
  const Unidentified ca("same", nullptr, {is_ca}), twin("same", nullptr, {is_ca}),
      stranger("same", nullptr, {is_ca}), expired("same", nullptr, {is_ca}, -1),
      no_ca("same", nullptr, {{NID_basic_constraints, "CA:FALSE"}}),
      constrained("same", nullptr, {is_ca, {NID_name_constraints, "permitted;DNS:other.example"}});
  constexpr int kSelfSigned = X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT;
  const struct {
    std::string_view shows;
    std::vector<const Unidentified*> trusted;
    Unidentified peer;
    int want;
  } kRows[] = {
      {"the first of two CAs", {&ca, &twin}, {"web", &ca, {web}}, X509_V_OK},
      {"the second of two CAs", {&ca, &twin}, {"web", &twin, {web}}, X509_V_OK},
      {"neither", {&ca, &twin}, {"web", &stranger, {web}}, X509_V_ERR_CERT_SIGNATURE_FAILURE},
      {"an expired twin", {&ca, &expired}, {"web", &expired, {web}}, X509_V_ERR_CERT_HAS_EXPIRED},
      {"its CA's name", {&ca}, {"same", &ca, {web}}, X509_V_OK},
      {"the name of two CAs", {&ca, &twin}, {"same", &twin, {web}}, X509_V_OK},
      {"the name of a CA that did not sign", {&ca}, {"same", &stranger, {web}}, kSelfSigned},
      {"self-signed", {&ca}, {"same", nullptr, {web, is_ca}}, kSelfSigned},
      {"no CA at all", {}, {"same", &ca, {web}}, kSelfSigned},
      {"an issuer that is not a CA", {&no_ca}, {"same", &no_ca, {web}}, X509_V_ERR_INVALID_CA},
      {"an expired CA", {&expired}, {"same", &expired, {web}}, X509_V_ERR_CERT_HAS_EXPIRED},
      {"an expired peer", {&ca}, {"same", &ca, {web}, -1}, X509_V_ERR_CERT_HAS_EXPIRED},
      {"another host", {&ca}, {"same", &ca, {}}, X509_V_ERR_HOSTNAME_MISMATCH},
      {"another purpose",
       {&ca},
       {"same", &ca, {web, {NID_ext_key_usage, "clientAuth"}}},
       X509_V_ERR_INVALID_PURPOSE},
      {"a host that the CA may not sign for",
       {&constrained},
       {"same", &constrained, {web}},
       X509_V_ERR_PERMITTED_VIOLATION},
  };
  for (const auto& row : kRows)
    EXPECT_EQ(VerifyAgainst(row.trusted, row.peer), row.want) << row.shows;

  const Unidentified pinned("same", &ca, {web});
  EXPECT_EQ(VerifyAgainst({&pinned}, pinned), X509_V_OK);
  EXPECT_EQ(VerifyAgainst({&pinned, &ca}, pinned), X509_V_OK);
}

}  // namespace
}  // namespace pharos
