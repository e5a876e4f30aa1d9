// The certificate files that `pharos setup secure` makes: the cluster's CA, and those of each node.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "cli/setup/secure_steps.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {

inline constexpr size_t kSecureFileBytesMax = size_t{1} << 20;
inline constexpr const char* kFilesOfNode[] = {"ca.pem", "agent.pem", "agent-key.pem",
                                               "secure.json"};

absl::StatusOr<CertificateAndKey> LoadAuthority(const std::string& ca_file,
                                                const std::string& key_file);
// ca.pem and ca-key.pem in `folder`.
absl::StatusOr<CertificateAndKey> LoadOrCreateAuthority(const std::string& folder);

// Writes agent.pem, agent-key.pem, and `trusted` as ca.pem. `zone` is DATACENTER.DOMAIN.
absl::Status WriteNodeCertificate(const CertificateAndKey& authority, const std::string& trusted,
                                  const SecuredNode& node, const std::string& zone,
                                  const std::string& folder);

}  // namespace pharos::agent
