// The steps that the Helm chart runs in its pods. Each can be repeated, and can run beside itself.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "cli/chart/release.h"
#include "cli/chart/secrets.h"
#include "cli/client/api_client.h"

namespace pharos::agent::chart {

struct SetupOptions {
  Release release;
  SecretOptions secrets;                     // Without a zone, the user provides the Secrets.
  std::map<std::string, std::string> rules;  // Of each token. Empty: the servers are not ours.
  // Where the stub domain goes, unless the name is empty. `stub_text` has the word ADDRESS.
  std::string stub_namespace, stub_name, stub_key, stub_text;
  // For all but the Secrets. If it passes, that is left to another run.
  absl::Duration patience = absl::InfiniteDuration();
};

// Creates what is missing of the Secrets, the stub domain and the tokens. Tries again after any
// error that may pass.
absl::Status SetUpRelease(const SetupOptions& options, ApiOptions servers);

// Runs before the server `pod` is stopped; see scale_down.h. `local` is that server.
absl::Status PrepareToStop(const Release& release, const std::string& pod, const ApiClient& local);

// Scales the sync of a release that Helm has installed to zero.
absl::Status StopSync(const Release& release);

}  // namespace pharos::agent::chart
