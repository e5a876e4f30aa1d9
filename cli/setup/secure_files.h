// The certificate files that `pharos setup secure` makes: the cluster's CA, and those of each node.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "cli/setup/secure_steps.h"
#include "net/tls/certificate_authority.h"

namespace pharos::agent {

inline constexpr size_t kSecureFileBytesMax = size_t{1} << 20;

// ca.pem and ca-key.pem in `folder`.
absl::StatusOr<CertificateAndKey> LoadOrCreateAuthority(const std::string& folder);

// Writes ca.pem, agent.pem and agent-key.pem. `zone` is DATACENTER.DOMAIN.
absl::Status WriteNodeCertificate(const CertificateAndKey& authority, const SecuredNode& node,
                                  const std::string& zone, const std::string& folder);

}  // namespace pharos::agent
