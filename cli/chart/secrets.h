// The content of a release's Secrets. `RELEASE-root` holds all that is generated, and the Secrets
// of the components are derived from it. docs/reference/helm-chart.md lists their keys.
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "cli/chart/release.h"

namespace pharos::agent::chart {

using SecretData = std::map<std::string, std::string>;

struct SecretOptions {
  std::string zone;  // DATACENTER.DOMAIN.
  std::string default_policy;
  bool has_metrics = false;
};

// Generates only what `root` lacks. FailedPrecondition if it belongs to another zone, or if a
// missing certificate cannot be signed.
absl::StatusOr<SecretData> CompleteRoot(SecretData root, const Release& release,
                                        const SecretOptions& options);

// By component. `root` is complete.
std::map<std::string, SecretData> DeriveSecrets(const SecretData& root,
                                                const SecretOptions& options);

}  // namespace pharos::agent::chart
