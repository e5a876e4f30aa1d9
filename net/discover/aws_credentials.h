// Credentials and settings in the places where the SDKs of AWS look for them:
// https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "net/discover/aws_metadata.h"
#include "net/discover/discover.h"

namespace pharos::net {

struct AwsCredentials {
  std::string key, secret, session;
  bool complete() const { return !key.empty() && !secret.empty(); }
};

// A setting of the selected profile in the shared files; empty if there is none.
std::string AwsProfileSetting(const std::string& name);

// The URL of a service in a region. `variable` overrides it, as does AWS_ENDPOINT_URL.
std::string AwsEndpoint(const std::string& service, const char* variable,
                        const std::string& region);

// From the first source that is configured: the environment, a web identity, the shared files, the
// container, the instance's role. If that source fails, the next one is not tried, as it would
// be another identity.
absl::StatusOr<AwsCredentials> FindAwsCredentials(const std::string& region, AwsMetadata& metadata,
                                                  const StillWanted& wanted);

}  // namespace pharos::net
