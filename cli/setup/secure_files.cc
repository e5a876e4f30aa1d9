#include "cli/setup/secure_files.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "net/tls/certificate_info.h"

namespace pharos::agent {

absl::StatusOr<CertificateAndKey> LoadAuthority(const std::string& ca_file,
                                                const std::string& key_file) {
  CertificateAndKey authority;
  ASSIGN_OR_RETURN(authority.certificate, ReadFile(ca_file, kSecureFileBytesMax));
  ASSIGN_OR_RETURN(authority.key, ReadFile(key_file, kSecureFileBytesMax));
  return authority;
}

absl::StatusOr<CertificateAndKey> LoadOrCreateAuthority(const std::string& folder) {
  // The certificate is written last, so a CA whose key was taken away is never replaced.
  if (Exists(folder + "/ca.pem")) return LoadAuthority(folder + "/ca.pem", folder + "/ca-key.pem");
  AuthorityOptions options;
  options.common_name = absl::StrFormat("Pharos Agent CA %x", SecureRandomU64());
  ASSIGN_OR_RETURN(CertificateAndKey authority, CreateAuthority(options));
  RETURN_IF_ERROR(ReplaceFile(folder + "/ca-key.pem", authority.key));
  RETURN_IF_ERROR(ReplaceFile(folder + "/ca.pem", authority.certificate));
  return authority;
}

absl::Status WriteNodeCertificate(const CertificateAndKey& authority, const std::string& trusted,
                                  const SecuredNode& node, const std::string& zone,
                                  const std::string& folder) {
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
  std::string chain = pem.certificate;
  // Peers may trust only the root above an intermediate CA.
  for (const CertificateInfo& above : ReadCertificates(authority.certificate)) {
    if (!LeadsTo(chain, trusted)) chain += above.pem;
  }
  RETURN_IF_ERROR(ReplaceFile(folder + "/ca.pem", trusted));
  RETURN_IF_ERROR(ReplaceFile(folder + "/agent.pem", chain));
  return ReplaceFile(folder + "/agent-key.pem", pem.key);
}

}  // namespace pharos::agent
