// What the operator says about TLS for one port, or for one kind of outgoing connection.
#pragma once

#include <string>

namespace pharos {

struct TlsSettings {
  // PEM. `ca_path` is a directory; the names of its files do not matter.
  std::string ca_file{}, ca_path{}, cert_file{}, key_file{};
  std::string min_version{};  // tls10 to tls13, or TLSv1_0 to TLSv1_3; empty: TLS 1.2.
  // IANA names for TLS 1.2 and before, separated by commas; empty: OpenSSL's choice.
  std::string cipher_suites{};
  bool prefer_server_cipher_suites = false;
  // The agent gets `cert_file` and `key_file` from its servers, so they may not exist yet.
  bool issued = false;

  bool has_certificate() const { return !cert_file.empty() && !key_file.empty(); }
  bool has_authorities() const { return !ca_file.empty() || !ca_path.empty(); }
  friend bool operator==(const TlsSettings&, const TlsSettings&) = default;
};

}  // namespace pharos
