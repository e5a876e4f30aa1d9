#include "cli/setup/secure_files.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/file.h"
#include "base/random.h"
#include "base/status_macros.h"

namespace pharos::agent {

absl::StatusOr<CertificateAndKey> LoadOrCreateAuthority(const std::string& folder) {
  CertificateAndKey authority;
  if (Exists(folder + "/ca-key.pem")) {
    ASSIGN_OR_RETURN(authority.certificate, ReadFile(folder + "/ca.pem", kSecureFileBytesMax));
    ASSIGN_OR_RETURN(authority.key, ReadFile(folder + "/ca-key.pem", kSecureFileBytesMax));
  } else {
    AuthorityOptions options;
    options.common_name = absl::StrFormat("Pharos Agent CA %x", SecureRandomU64());
    ASSIGN_OR_RETURN(authority, CreateAuthority(options));
    RETURN_IF_ERROR(ReplaceFile(folder + "/ca.pem", authority.certificate));
    RETURN_IF_ERROR(ReplaceFile(folder + "/ca-key.pem", authority.key));
  }
  return authority;
}

absl::Status WriteNodeCertificate(const CertificateAndKey& authority, const SecuredNode& node,
                                  const std::string& zone, const std::string& folder) {
  CertificateOptions options;
  // Consul's agents know a server by this name.
  options.common_name = absl::StrCat(node.server ? "server." : "client.", zone);
  options.days = AuthorityOptions().days;
  options.dns_names = {options.common_name, absl::StrCat(node.name, ".", options.common_name),
                       "localhost"};
  options.ip_addresses = {"127.0.0.1"};
  if (!node.address.empty() && node.address != "127.0.0.1")
    options.ip_addresses.push_back(node.address);
  ASSIGN_OR_RETURN(const CertificateAndKey pem, CreateCertificate(authority, options));
  RETURN_IF_ERROR(ReplaceFile(folder + "/ca.pem", authority.certificate));
  RETURN_IF_ERROR(ReplaceFile(folder + "/agent.pem", pem.certificate));
  return ReplaceFile(folder + "/agent-key.pem", pem.key);
}

}  // namespace pharos::agent
