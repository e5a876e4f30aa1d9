#include "net/tls/tls_context.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <filesystem>
#include <optional>
#include <string_view>
#include <system_error>

#include "absl/strings/ascii.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "base/check.h"
#include "base/files/file.h"
#include "base/log/log.h"
#include "base/owned.h"
#include "base/status_macros.h"
#include "net/tls/issuers.h"
#include "net/tls/session_tickets.h"
#include "net/tls/system_authorities.h"

namespace pharos {
namespace {

constexpr size_t kPemBytesMax = size_t{4} << 20;
// Lists of protocols for ALPN (RFC 7301).
constexpr std::string_view kAlpnHttp11 = "\x08http/1.1";
constexpr std::string_view kAlpnHttp2 = "\x02h2";
constexpr std::string_view kAlpnDot = "\003dot";
constexpr std::string_view kAlpnDoh = "\x02h2\x08http/1.1";

const std::string_view& AlpnListOf(const TlsRole& role) {
  if (role.dns_port == TlsRole::DnsPort::kTls) return kAlpnDot;
  if (role.dns_port == TlsRole::DnsPort::kHttps) return kAlpnDoh;
  return role.http2 ? kAlpnHttp2 : kAlpnHttp11;
}

// What OpenSSL has to say of the last failure.
std::string TakeError() {
  const unsigned long code = ERR_get_error();
  ERR_clear_error();
  if (ERR_SYSTEM_ERROR(code)) return std::generic_category().message(ERR_GET_REASON(code));
  const char* reason = code == 0 ? nullptr : ERR_reason_error_string(code);
  return reason == nullptr ? "unknown error" : reason;
}

std::optional<int> VersionOf(std::string_view name) {
  if (name == "tls10" || name == "TLSv1_0") return TLS1_VERSION;
  if (name == "tls11" || name == "TLSv1_1") return TLS1_1_VERSION;
  if (name == "tls12" || name == "TLSv1_2" || name == "TLS_AUTO" || name.empty())
    return TLS1_2_VERSION;
  if (name == "tls13" || name == "TLSv1_3") return TLS1_3_VERSION;
  return std::nullopt;
}

int SelectProtocol(SSL*, const unsigned char** out, unsigned char* out_bytes,
                   const unsigned char* offered, unsigned offered_bytes, void* spoken) {
  const std::string_view own = *static_cast<const std::string_view*>(spoken);
  unsigned char* selected = nullptr;
  if (SSL_select_next_proto(
          &selected, out_bytes, reinterpret_cast<const unsigned char*>(own.data()),
          static_cast<unsigned>(own.size()), offered, offered_bytes) != OPENSSL_NPN_NEGOTIATED) {
    return SSL_TLSEXT_ERR_NOACK;
  }
  *out = selected;
  return SSL_TLSEXT_ERR_OK;
}

absl::Status UseCertificate(const TlsSettings& options, SSL_CTX* context) {
  if (SSL_CTX_use_certificate_chain_file(context, options.cert_file.c_str()) != 1) {
    return absl::InvalidArgumentError(
        absl::StrFormat("cert_file \"%s\" cannot be used: %s; expected a certificate in PEM",
                        options.cert_file, TakeError()));
  }
  // Only the second call notices a key of another algorithm than the certificate's.
  if (SSL_CTX_use_PrivateKey_file(context, options.key_file.c_str(), SSL_FILETYPE_PEM) != 1 ||
      SSL_CTX_check_private_key(context) != 1) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "key_file \"%s\" cannot be used: %s; expected the private key of cert_file in PEM",
        options.key_file, TakeError()));
  }
  return absl::OkStatus();
}

absl::Status UseAuthorities(const TlsSettings& settings, const TlsRole& role, SSL_CTX* context) {
  X509_STORE* const store = SSL_CTX_get_cert_store(context);
  // As in Go, an intermediate authority that is listed is trusted without its root.
  X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
  FindIssuersBySignature(store);
  if (!settings.has_authorities()) {
    if (!role.is_server) {
      TrustSystemAuthorities(context);
      return absl::OkStatus();
    }
    return absl::InvalidArgumentError(
        "client verification is enabled, but neither ca_file nor ca_path is set");
  }
  for (const std::string& path : AuthorityFilesOf(settings)) {
    // The directory may hold other files, too.
    if (SSL_CTX_load_verify_file(context, path.c_str()) != 1 && path == settings.ca_file) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "ca_file \"%s\" cannot be used: %s; expected certificates in PEM", path, TakeError()));
    }
    ERR_clear_error();
  }
  // Some clients show no certificate unless its issuer is in this list.
  if (role.is_server && !role.http2 && settings.ca_path.empty()) {
    SSL_CTX_set_client_CA_list(context, SSL_load_client_CA_file(settings.ca_file.c_str()));
  }
  if (!role.accepts_issued) return absl::OkStatus();
  X509_STORE_set_flags(store, X509_V_FLAG_ALLOW_PROXY_CERTS);
  const OwnedPtr<BIO, BIO_free> pem(
      BIO_new_mem_buf(role.issuer.data(), static_cast<int>(role.issuer.size())));
  const OwnedPtr<X509, X509_free> issuer(PEM_read_bio_X509(pem.get(), nullptr, nullptr, nullptr));
  if (issuer != nullptr) X509_STORE_add_cert(store, issuer.get());
  ERR_clear_error();
  return absl::OkStatus();
}

// gRPC says no more than that verification failed.
int LogRefusal(int valid, X509_STORE_CTX* verification) {
  if (CompleteChain(valid, verification) == 1) return 1;
  std::array<char, 256> subject{};
  X509_NAME_oneline(X509_get_subject_name(X509_STORE_CTX_get0_cert(verification)), subject.data(),
                    subject.size());
  const int error = X509_STORE_CTX_get_error(verification);
  const char* const host = X509_VERIFY_PARAM_get0_host(X509_STORE_CTX_get0_param(verification), 0);
  PHAROS_LOG(kWarn, "agent.tls", "Rejected a peer certificate: subject=%s reason=%s",
             subject.data(),
             error == X509_V_ERR_HOSTNAME_MISMATCH && host != nullptr
                 ? absl::StrFormat("it is not valid for %s (verify_server_hostname)", host)
                 : X509_verify_cert_error_string(error));
  return 0;
}

void UseVerification(TlsRole::Verify verify, SSL_CTX* context) {
  if (verify == TlsRole::Verify::kAfterHandshake) {
    return SSL_CTX_set_verify(context, SSL_VERIFY_PEER,
                              [](int valid, X509_STORE_CTX* verification) {
                                CompleteChain(valid, verification);
                                return 1;
                              });
  }
  const int required = verify == TlsRole::Verify::kAlways ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT : 0;
  SSL_CTX_set_verify(context, SSL_VERIFY_PEER | required, LogRefusal);
}

absl::Status UseCipherSuites(const std::string& suites, SSL_CTX* context) {
  std::string names;
  for (const auto part : absl::StrSplit(suites, ',')) {
    std::string suite(absl::StripAsciiWhitespace(part));
    if (suite.ends_with("_CHACHA20_POLY1305")) suite += "_SHA256";  // As Go spells it.
    const char* name = OPENSSL_cipher_name(suite.c_str());
    if (name == nullptr || std::string_view(name) == "(NONE)") {
      return absl::InvalidArgumentError(
          absl::StrFormat("tls_cipher_suites contains \"%s\"; expected names such as "
                          "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
                          suite));
    }
    if (!names.empty()) names += ':';
    names += name;
  }
  if (SSL_CTX_set_cipher_list(context, names.c_str()) == 1) return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("tls_cipher_suites is \"%s\", which cannot be used: %s; expected suites for "
                      "TLS 1.2 or earlier",
                      suites, TakeError()));
}

}  // namespace

absl::Status UseTlsProtocol(const TlsSettings& settings, SSL_CTX* context) {
  const std::optional<int> version = VersionOf(settings.min_version);
  if (!version) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "tls_min_version is \"%s\"; expected tls10, tls11, tls12 or tls13", settings.min_version));
  }
  SSL_CTX_set_min_proto_version(context, *version);
  // At any higher level OpenSSL 3 makes no handshake below TLS 1.2.
  if (*version < TLS1_2_VERSION) SSL_CTX_set_security_level(context, 0);
  if (settings.prefer_server_cipher_suites) {
    SSL_CTX_set_options(context, SSL_OP_CIPHER_SERVER_PREFERENCE);
  }
  if (settings.cipher_suites.empty()) return absl::OkStatus();
  return UseCipherSuites(settings.cipher_suites, context);
}

absl::Status CheckTlsProtocol(const TlsSettings& settings) {
  if (settings.min_version.empty() && settings.cipher_suites.empty()) return absl::OkStatus();
  const TlsContext context(SSL_CTX_new(TLS_method()), SSL_CTX_free);
  CHECK(context != nullptr);
  return UseTlsProtocol(settings, context.get());
}

absl::StatusOr<TlsContext> MakeTlsContext(const TlsSettings& settings, const TlsRole& role) {
  ERR_clear_error();
  TlsContext made(SSL_CTX_new(role.is_server ? TLS_server_method() : TLS_client_method()),
                  SSL_CTX_free);
  SSL_CTX* const context = made.get();
  CHECK(context != nullptr);
  TlsSettings protocol = settings;
  // RFC 9113 section 9.2.
  const bool offers_http2 = role.http2 || role.dns_port == TlsRole::DnsPort::kHttps;
  if (offers_http2 && VersionOf(settings.min_version).value_or(TLS1_2_VERSION) < TLS1_2_VERSION) {
    protocol.min_version.clear();
  }
  RETURN_IF_ERROR(UseTlsProtocol(protocol, context));
  // Sessions are resumed only on the DNS ports, where clients connect again and again.
  SSL_CTX_set_options(context, SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION);
  SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
  SSL_CTX_set_mode(context, SSL_MODE_RELEASE_BUFFERS);
  SSL_CTX_set_alpn_select_cb(context, SelectProtocol,
                             const_cast<std::string_view*>(&AlpnListOf(role)));
  if (role.dns_port != TlsRole::DnsPort::kNone) UseSessionTickets(context);
  if (role.http2) {
    SSL_CTX_set_num_tickets(context, 0);
    // gRPC's own TLS, which client programs use, knows only the first.
    SSL_CTX_ctrl(context, SSL_CTRL_SET_GROUPS_LIST, 0,
                 const_cast<char*>("P-256:X25519:P-384:P-521"));
  }
  const bool is_named = !settings.cert_file.empty() || !settings.key_file.empty();
  // A server says which of the two is missing.
  if (role.shows_certificate &&
      (role.is_server && !settings.issued ? is_named : CanShowCertificate(settings))) {
    // A renewal may replace the files after the certificate is read, and before its key is.
    if (!UseCertificate(settings, context).ok()) RETURN_IF_ERROR(UseCertificate(settings, context));
  }
  if (role.verify == TlsRole::Verify::kNever) return made;
  RETURN_IF_ERROR(UseAuthorities(settings, role, context));
  UseVerification(role.verify, context);
  return made;
}

absl::Status CheckTlsFiles(const TlsSettings& settings) {
  std::vector<std::string> paths = {settings.ca_file};
  if (!settings.issued) paths.insert(paths.end(), {settings.cert_file, settings.key_file});
  for (const std::string& path : paths) {
    if (!path.empty()) RETURN_IF_ERROR(ReadFile(path, kPemBytesMax).status());
  }
  if (!settings.ca_path.empty() && AuthorityFilesOf(settings).empty()) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "ca_path \"%s\" contains no readable file; expected a directory of PEM certificates",
        settings.ca_path));
  }
  return absl::OkStatus();
}

bool CanShowCertificate(const TlsSettings& settings) {
  return settings.has_certificate() &&
         (!settings.issued || access(settings.cert_file.c_str(), F_OK) == 0);
}

std::vector<std::string> AuthorityFilesOf(const TlsSettings& settings) {
  std::vector<std::string> paths;
  if (!settings.ca_file.empty()) paths.push_back(settings.ca_file);
  std::error_code error, ignored;
  for (std::filesystem::recursive_directory_iterator file(settings.ca_path, error), end;
       !error && file != end; file.increment(error)) {
    if (file->is_regular_file(ignored)) paths.push_back(file->path());
  }
  return paths;
}

std::string StampOfTlsFiles(const TlsSettings& settings) {
  std::vector<std::string> paths = AuthorityFilesOf(settings);
  if (!settings.has_authorities()) paths.emplace_back(X509_get_default_cert_dir());
  paths.insert(paths.end(), {settings.cert_file, settings.key_file});
  std::string stamp;
  for (const std::string& path : paths) {
    struct stat found {};
    if (!path.empty()) stat(path.c_str(), &found);
    absl::StrAppendFormat(&stamp, "%d %d %d.%d,", found.st_ino, found.st_size, found.st_mtim.tv_sec,
                          found.st_mtim.tv_nsec);
  }
  return stamp;
}

}  // namespace pharos
