#include "net/tls/certificate_authority.h"

#include <openssl/bio.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/owned.h"
#include "base/sockets/ip_address.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "net/tls/certificate_info.h"

namespace pharos {
namespace {

using Bio = OwnedPtr<BIO, BIO_free_all>;
using Key = OwnedPtr<EVP_PKEY, EVP_PKEY_free>;
using Certificate = OwnedPtr<X509, X509_free>;
using Extension = OwnedPtr<X509_EXTENSION, X509_EXTENSION_free>;
using Names = OwnedPtr<GENERAL_NAMES, GENERAL_NAMES_free>;
using Constraints = OwnedPtr<NAME_CONSTRAINTS, NAME_CONSTRAINTS_free>;
using Serial = OwnedPtr<BIGNUM, BN_free>;

constexpr int kVersion3 = 2;
constexpr int kSerialBits = 128;
constexpr size_t kCommonNameBytesMax = 64;
// The organizational unit of certificates that a CA has signed for auto_encrypt.
constexpr char kIssuedUnit[] = "Pharos auto_encrypt";
// Clocks of a cluster differ.
constexpr long kValidSinceS = -60;
// Beyond the year 9999 a certificate cannot say its end.
constexpr int kDaysMax = 365 * 1000;

absl::Status Failed(std::string_view what) {
  char reason[256];
  ERR_error_string_n(ERR_get_error(), reason, sizeof(reason));
  return absl::InternalError(absl::StrFormat("%s: %s", what, reason));
}

Bio Reading(std::string_view text) {
  return Bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
}

template <typename Write>
absl::StatusOr<std::string> ToPem(Write write) {
  const Bio bio(BIO_new(BIO_s_mem()));
  if (write(bio.get()) != 1) return Failed("writing PEM");
  char* text = nullptr;
  const long octets = BIO_get_mem_data(bio.get(), &text);
  return std::string(text, static_cast<size_t>(octets));
}

absl::StatusOr<CertificateAndKey> ToPem(X509* certificate, EVP_PKEY* key) {
  CertificateAndKey pem;
  ASSIGN_OR_RETURN(pem.certificate,
                   ToPem([&](BIO* bio) { return PEM_write_bio_X509(bio, certificate); }));
  // As `EC PRIVATE KEY`, which Consul's programs read in every version.
  ASSIGN_OR_RETURN(pem.key, ToPem([&](BIO* bio) {
                     return PEM_write_bio_PrivateKey_traditional(bio, key, nullptr, nullptr, 0,
                                                                 nullptr, nullptr);
                   }));
  return pem;
}

absl::Status Add(X509* certificate, X509* issuer, int extension, const char* value) {
  X509V3_CTX context;
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const Extension made(X509V3_EXT_conf_nid(nullptr, &context, extension, value));
  if (made == nullptr || X509_add_ext(certificate, made.get(), -1) != 1) return Failed(value);
  return absl::OkStatus();
}

GENERAL_NAME* DnsName(std::string_view name) {
  GENERAL_NAME* const made = GENERAL_NAME_new();
  ASN1_IA5STRING* const text = ASN1_IA5STRING_new();
  ASN1_STRING_set(text, name.data(), static_cast<int>(name.size()));
  GENERAL_NAME_set0_value(made, GEN_DNS, text);
  return made;
}

absl::Status AddNames(const CertificateOptions& options, X509* certificate) {
  const Names names(sk_GENERAL_NAME_new_null());
  for (const std::string& name : options.dns_names) {
    RETURN_IF_ERROR(CheckCertificateName(name));
    sk_GENERAL_NAME_push(names.get(), DnsName(name));
  }
  for (const std::string& text : options.ip_addresses) {
    ASN1_OCTET_STRING* const octets = a2i_IPADDRESS(text.c_str());
    if (octets == nullptr) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "\"%s\" is not an IP address; expected an address such as 10.0.0.1 or fd00::1", text));
    }
    GENERAL_NAME* const made = GENERAL_NAME_new();
    GENERAL_NAME_set0_value(made, GEN_IPADD, octets);
    sk_GENERAL_NAME_push(names.get(), made);
  }
  if (sk_GENERAL_NAME_num(names.get()) == 0) return absl::OkStatus();
  if (X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, X509V3_ADD_DEFAULT) !=
      1) {
    return Failed("names");
  }
  return absl::OkStatus();
}

absl::Status AddConstraints(const std::vector<std::string>& domains, X509* certificate) {
  if (domains.empty()) return absl::OkStatus();
  const Constraints constraints(NAME_CONSTRAINTS_new());
  constraints->permittedSubtrees = sk_GENERAL_SUBTREE_new_null();
  for (const std::string& domain : domains) {
    RETURN_IF_ERROR(CheckCertificateName(domain));
    GENERAL_SUBTREE* const subtree = GENERAL_SUBTREE_new();
    GENERAL_NAME_free(subtree->base);
    subtree->base = DnsName(domain);
    sk_GENERAL_SUBTREE_push(constraints->permittedSubtrees, subtree);
  }
  if (X509_add1_ext_i2d(certificate, NID_name_constraints, constraints.get(), 1,
                        X509V3_ADD_DEFAULT) != 1) {
    return Failed("name constraints");
  }
  return absl::OkStatus();
}

bool AddNameEntry(X509_NAME* name, const char* field, const std::string& text) {
  return X509_NAME_add_entry_by_txt(name, field, MBSTRING_UTF8,
                                    reinterpret_cast<const unsigned char*>(text.data()),
                                    static_cast<int>(text.size()), -1, 0) == 1;
}

// A certificate for `key` that lacks its issuer, its extensions and its signature.
absl::StatusOr<Certificate> Begin(const std::string& common_name, int days, EVP_PKEY* key) {
  if (days < 1 || days > kDaysMax) {
    return absl::InvalidArgumentError(
        absl::StrFormat("days is %d; expected 1 to %d", days, kDaysMax));
  }
  Certificate certificate(X509_new());
  const Serial serial(BN_new());
  X509_NAME* const subject = X509_get_subject_name(certificate.get());
  const bool made =
      X509_set_version(certificate.get(), kVersion3) == 1 &&
      BN_rand(serial.get(), kSerialBits, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
      BN_to_ASN1_INTEGER(serial.get(), X509_get_serialNumber(certificate.get())) != nullptr &&
      X509_gmtime_adj(X509_getm_notBefore(certificate.get()), kValidSinceS) != nullptr &&
      X509_time_adj_ex(X509_getm_notAfter(certificate.get()), days, 0, nullptr) != nullptr &&
      X509_set_pubkey(certificate.get(), key) == 1;
  if (!made) return Failed("creating a certificate");
  if (!AddNameEntry(subject, "CN", common_name)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "\"%s\" is not a valid common name; expected 1 to 64 characters", common_name));
  }
  return certificate;
}

absl::StatusOr<Key> CreateKey() {
  Key key(EVP_EC_gen("P-256"));
  if (key == nullptr) return Failed("generating a key");
  return key;
}

absl::Status Sign(EVP_PKEY* key, X509* certificate) {
  const EVP_MD* const digest = EVP_PKEY_is_a(key, "ED25519") == 1 ? nullptr : EVP_sha256();
  return X509_sign(certificate, key, digest) > 0 ? absl::OkStatus() : Failed("signing");
}

// As a peer would: the CA may have expired, or be bound to other domains.
absl::Status CheckTrusted(X509* issuer, X509* certificate) {
  const OwnedPtr<X509_STORE, X509_STORE_free> store(X509_STORE_new());
  const OwnedPtr<X509_STORE_CTX, X509_STORE_CTX_free> context(X509_STORE_CTX_new());
  X509_STORE_set_flags(store.get(), X509_V_FLAG_PARTIAL_CHAIN);
  if (X509_STORE_add_cert(store.get(), issuer) != 1 ||
      X509_STORE_CTX_init(context.get(), store.get(), certificate, nullptr) != 1) {
    return Failed("verifying");
  }
  if (X509_verify_cert(context.get()) == 1) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("peers would reject this certificate from this CA: %s",
                      X509_verify_cert_error_string(X509_STORE_CTX_get_error(context.get()))));
}

Certificate ReadCertificate(std::string_view pem) {
  Certificate read(PEM_read_bio_X509(Reading(pem).get(), nullptr, nullptr, nullptr));
  ERR_clear_error();
  return read;
}

absl::Status ReadIssuer(const CertificateAndKey& pem, Certificate& certificate, Key& key) {
  certificate = ReadCertificate(pem.certificate);
  if (certificate == nullptr)
    return absl::InvalidArgumentError("the CA contains no PEM certificate");
  // An empty pass phrase, so that a key with one is refused and nobody is asked.
  key.reset(
      PEM_read_bio_PrivateKey(Reading(pem.key).get(), nullptr, nullptr, const_cast<char*>("")));
  if (key == nullptr) {
    return absl::InvalidArgumentError("the CA key is not an unencrypted PEM private key");
  }
  if (X509_check_private_key(certificate.get(), key.get()) != 1) {
    return absl::InvalidArgumentError("the key does not match the CA certificate");
  }
  return absl::OkStatus();
}

// RFC 3820: the issuer's subject and one more common name, and no further delegation.
absl::Status MakeProxy(const std::string& common_name, X509* issuer, X509* certificate) {
  if (X509_NAME_entry_count(X509_get_subject_name(issuer)) == 0) {
    return absl::FailedPreconditionError(
        "the server's certificate has an empty subject, so it cannot sign for auto_encrypt (RFC "
        "3820 section 3.1); "
        "give it a common name, or set connect.ca_config");
  }
  const OwnedPtr<PROXY_CERT_INFO_EXTENSION, PROXY_CERT_INFO_EXTENSION_free> info(
      PROXY_CERT_INFO_EXTENSION_new());
  info->pcPathLengthConstraint = ASN1_INTEGER_new();
  info->proxyPolicy->policyLanguage = OBJ_nid2obj(NID_Independent);
  const bool made =
      ASN1_INTEGER_set(info->pcPathLengthConstraint, 0) == 1 &&
      X509_set_subject_name(certificate, X509_get_subject_name(issuer)) == 1 &&
      AddNameEntry(X509_get_subject_name(certificate), "CN", common_name) &&
      X509_add1_ext_i2d(certificate, NID_proxyCertInfo, info.get(), 1, X509V3_ADD_DEFAULT) == 1;
  return made ? absl::OkStatus() : Failed("creating a proxy certificate");
}

}  // namespace

absl::Status CheckCertificateName(std::string_view name) {
  const std::string_view plain = name.starts_with("*.") ? name.substr(2) : name;
  const bool fits = !plain.empty() && plain.size() <= 253 && plain.front() != '.' &&
                    IsAlphanumericOr("-_.", plain);
  if (fits) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat(
      "\"%s\" is not a valid certificate name; expected a name such as web.example.com", name));
}

absl::StatusOr<CertificateAndKey> CreateAuthority(const AuthorityOptions& options) {
  ASSIGN_OR_RETURN(const Key key, CreateKey());
  ASSIGN_OR_RETURN(const Certificate made, Begin(options.common_name, options.days, key.get()));
  X509* const certificate = made.get();
  X509_set_issuer_name(certificate, X509_get_subject_name(certificate));
  RETURN_IF_ERROR(Add(certificate, certificate, NID_key_usage,
                      "critical,digitalSignature,keyCertSign,cRLSign"));
  RETURN_IF_ERROR(Add(certificate, certificate, NID_basic_constraints, "critical,CA:TRUE"));
  RETURN_IF_ERROR(Add(certificate, certificate, NID_subject_key_identifier, "hash"));
  RETURN_IF_ERROR(Add(certificate, certificate, NID_authority_key_identifier, "keyid:always"));
  RETURN_IF_ERROR(AddConstraints(options.domains, certificate));
  RETURN_IF_ERROR(Sign(key.get(), certificate));
  return ToPem(certificate, key.get());
}

absl::StatusOr<CertificateAndKey> CreateCertificate(const CertificateAndKey& authority,
                                                    const CertificateOptions& options) {
  Certificate issuer;
  Key issuer_key;
  RETURN_IF_ERROR(ReadIssuer(authority, issuer, issuer_key));
  if (X509_check_ca(issuer.get()) != 1) {
    return absl::InvalidArgumentError("the certificate given as the CA is not a CA certificate");
  }
  ASSIGN_OR_RETURN(const Key key, CreateKey());
  ASSIGN_OR_RETURN(const Certificate made, Begin(options.common_name, options.days, key.get()));
  X509* const certificate = made.get();
  X509_set_issuer_name(certificate, X509_get_subject_name(issuer.get()));
  RETURN_IF_ERROR(
      Add(certificate, issuer.get(), NID_key_usage, "critical,digitalSignature,keyEncipherment"));
  RETURN_IF_ERROR(Add(certificate, issuer.get(), NID_ext_key_usage,
                      options.serves ? "serverAuth,clientAuth" : "clientAuth"));
  RETURN_IF_ERROR(Add(certificate, issuer.get(), NID_basic_constraints, "critical,CA:FALSE"));
  RETURN_IF_ERROR(Add(certificate, issuer.get(), NID_subject_key_identifier, "hash"));
  RETURN_IF_ERROR(Add(certificate, issuer.get(), NID_authority_key_identifier, "keyid:always"));
  RETURN_IF_ERROR(AddNames(options, certificate));
  RETURN_IF_ERROR(Sign(issuer_key.get(), certificate));
  RETURN_IF_ERROR(CheckTrusted(issuer.get(), certificate));
  return ToPem(certificate, key.get());
}

absl::StatusOr<KeyPair> CreateKeyPair() {
  ASSIGN_OR_RETURN(const Key key, CreateKey());
  KeyPair pair;
  ASSIGN_OR_RETURN(pair.private_key, ToPem([&](BIO* bio) {
                     return PEM_write_bio_PrivateKey(bio, key.get(), nullptr, nullptr, 0, nullptr,
                                                     nullptr);
                   }));
  ASSIGN_OR_RETURN(pair.public_key,
                   ToPem([&](BIO* bio) { return PEM_write_bio_PUBKEY(bio, key.get()); }));
  return pair;
}

absl::StatusOr<std::string> IssueCertificate(const CertificateAndKey& issuer,
                                             const IssueOptions& options) {
  Certificate signer;
  Key signer_key;
  RETURN_IF_ERROR(ReadIssuer(issuer, signer, signer_key));
  const Key key(PEM_read_bio_PUBKEY(Reading(options.public_key).get(), nullptr, nullptr, nullptr));
  if (key == nullptr) return absl::InvalidArgumentError("the request contains no PEM public key");
  // Never a host name, which a certificate without other names would be valid for.
  const std::string name =
      ("agent " + absl::CHexEscape(options.node)).substr(0, kCommonNameBytesMax);
  ASSIGN_OR_RETURN(const Certificate made, Begin(name, 1, key.get()));
  X509* const certificate = made.get();
  X509_gmtime_adj(X509_getm_notAfter(certificate), absl::ToInt64Seconds(options.lifetime));
  X509_set_issuer_name(certificate, X509_get_subject_name(signer.get()));
  const bool by_authority = X509_check_ca(signer.get()) == 1;
  RETURN_IF_ERROR(Add(certificate, signer.get(), NID_key_usage, "critical,digitalSignature"));
  RETURN_IF_ERROR(Add(certificate, signer.get(), NID_ext_key_usage,
                      by_authority ? "serverAuth,clientAuth" : "clientAuth"));
  if (by_authority) {
    if (!AddNameEntry(X509_get_subject_name(certificate), "OU", kIssuedUnit))
      return Failed("subject");
    RETURN_IF_ERROR(Add(certificate, signer.get(), NID_basic_constraints, "critical,CA:FALSE"));
    RETURN_IF_ERROR(AddNames(
        {.common_name = {}, .dns_names = options.dns_names, .ip_addresses = options.ip_addresses},
        certificate));
  } else {
    RETURN_IF_ERROR(MakeProxy(name, signer.get(), certificate));
  }
  RETURN_IF_ERROR(Sign(signer_key.get(), certificate));
  ASSIGN_OR_RETURN(std::string chain,
                   ToPem([&](BIO* bio) { return PEM_write_bio_X509(bio, certificate); }));
  // Written again one by one, as the issuer's file may also hold its key.
  for (const CertificateInfo& each : ReadCertificates(issuer.certificate)) chain += each.pem;
  return chain;
}

bool IsProxyCertificate(std::string_view pem) {
  const Certificate certificate = ReadCertificate(pem);
  return certificate != nullptr &&
         (X509_get_extension_flags(certificate.get()) & EXFLAG_PROXY) != 0;
}

bool HoldsChainAndKey(std::string_view pem) {
  const Certificate certificate = ReadCertificate(pem);
  const Key key(
      PEM_read_bio_PrivateKey(Reading(pem).get(), nullptr, nullptr, const_cast<char*>("")));
  return certificate != nullptr && key != nullptr &&
         X509_check_private_key(certificate.get(), key.get()) == 1;
}

bool CanBeServer(std::string_view pem, const std::string& host) {
  const Certificate certificate = ReadCertificate(pem);
  if (certificate == nullptr || IsProxyCertificate(pem)) return false;
  std::array<char, sizeof kIssuedUnit + 1> unit{};
  X509_NAME_get_text_by_NID(X509_get_subject_name(certificate.get()), NID_organizationalUnitName,
                            unit.data(), unit.size());
  if (std::string_view(unit.data()) == kIssuedUnit) return false;
  return host.empty() ||
         X509_check_host(certificate.get(), host.data(), host.size(), 0, nullptr) == 1;
}

absl::Time HalfLifeOf(std::string_view pem) {
  const std::vector<CertificateInfo> chain = ReadCertificates(pem);
  if (chain.empty()) return absl::InfinitePast();
  const absl::Time begin = chain[0].validity.begin - absl::Seconds(kValidSinceS);
  absl::Time end = absl::InfiniteFuture();
  for (const CertificateInfo& each : chain) end = std::min(end, each.validity.end);
  return begin + (end - begin) / 2;
}

}  // namespace pharos
