// Certificates for a cluster of one's own: an authority, and what it signs. Keys are of P-256.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"

namespace pharos {

// A certificate and its private key, each as PEM.
struct CertificateAndKey {
  std::string certificate, key;
};

struct AuthorityOptions {
  std::string common_name;
  int days = 1825;
  // The only domains that it may sign for, with all below them; empty: any.
  std::vector<std::string> domains;
};

struct CertificateOptions {
  std::string common_name;
  int days = 365;
  std::vector<std::string> dns_names;
  std::vector<std::string> ip_addresses;
  // For who is connected to, and so for every agent; every certificate is for who connects.
  bool serves = true;
};

// InvalidArgument if `name` is no host name, which may begin with `*.`. Other octets would become
// part of what a certificate says, and of its file's name.
absl::Status CheckCertificateName(std::string_view name);

// InvalidArgument: what an option says is not possible.
absl::StatusOr<CertificateAndKey> CreateAuthority(const AuthorityOptions& options);

// Signs a new key. InvalidArgument if an option, or `authority`, is not what it has to be.
absl::StatusOr<CertificateAndKey> CreateCertificate(const CertificateAndKey& authority,
                                                    const CertificateOptions& options);

// As PEM.
struct KeyPair {
  std::string private_key, public_key;
};
absl::StatusOr<KeyPair> CreateKeyPair();

// What a client agent gets by auto_encrypt.
struct IssueOptions {
  std::string node;
  std::string public_key;  // PEM.
  std::vector<std::string> dns_names{}, ip_addresses{};
  absl::Duration lifetime;
};

// Returns the new certificate, followed by the issuer's. An issuer that is no CA, such as a server,
// signs a proxy certificate (RFC 3820), which has no names and is only good for connecting.
absl::StatusOr<std::string> IssueCertificate(const CertificateAndKey& issuer,
                                             const IssueOptions& options);

// Of the first certificate in `pem`: whether it is valid for the host name, and was not made by
// IssueCertificate. An empty `host` stands for any.
bool CanBeServer(std::string_view pem, const std::string& host);
bool IsProxyCertificate(std::string_view pem);
// Whether `pem` has a certificate, and the private key of the first one.
bool HoldsChainAndKey(std::string_view pem);

// For what IssueCertificate has made: halfway between then and the first end of a certificate in
// `pem`. The infinite past if there is none.
absl::Time HalfLifeOf(std::string_view pem);

}  // namespace pharos
