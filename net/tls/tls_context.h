// Makes OpenSSL's contexts from TlsSettings, the same way for every port and outgoing connection.
#pragma once

#include <openssl/ssl.h>

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "net/tls/tls_settings.h"

namespace pharos {

// Immutable. A connection keeps the context that it began with.
using TlsContext = std::shared_ptr<SSL_CTX>;

// What a context is used for.
struct TlsRole {
  // What happens to a peer without a valid certificate.
  enum class Verify : uint8_t {
    kNever,
    kAfterHandshake,  // The handshake succeeds; the caller asks for the result and refuses.
    kIfShown,         // An invalid certificate ends the handshake, a missing one does not.
    kAlways,
  };
  // A DNS port has its own ALPN names, and resumes sessions (net/tls/session_tickets.h).
  enum class DnsPort : uint8_t { kNone, kTls, kHttps };
  bool is_server = true;
  Verify verify = Verify::kNever;
  bool http2 = false;             // Else HTTP/1.1.
  bool shows_certificate = true;  // If there is one.
  // Also accepts the certificates of auto_encrypt: proxy certificates (RFC 3820), and those that
  // `issuer` (PEM, may be empty) has signed.
  bool accepts_issued = false;
  std::string issuer{};
  DnsPort dns_port = DnsPort::kNone;

  friend bool operator==(const TlsRole&, const TlsRole&) = default;
};

// Reads the files. An error names the setting, and what is wrong with it.
absl::StatusOr<TlsContext> MakeTlsContext(const TlsSettings& settings, const TlsRole& role);

// Sets the minimum version and the cipher suites.
absl::Status UseTlsProtocol(const TlsSettings& settings, SSL_CTX* context);
absl::Status CheckTlsProtocol(const TlsSettings& settings);
// Whether the files can be read, whatever they contain.
absl::Status CheckTlsFiles(const TlsSettings& settings);

// False also for an issued certificate that has not arrived.
bool CanShowCertificate(const TlsSettings& settings);
// `ca_file` and the files in `ca_path`.
std::vector<std::string> AuthorityFilesOf(const TlsSettings& settings);
// Changes whenever one of the files does.
std::string StampOfTlsFiles(const TlsSettings& settings);

}  // namespace pharos
