// Credentials in the places where the SDKs of AWS look for them:
// https://docs.aws.amazon.com/sdkref/latest/guide/standardized-credentials.html
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "net/discover/aws_metadata.h"
#include "net/discover/aws_settings.h"
#include "net/discover/discover.h"

namespace pharos::net {

struct AwsCredentials {
  std::string key, secret, session;
  bool complete() const { return !key.empty() && !secret.empty(); }
  bool empty() const { return key.empty() && secret.empty(); }
};

// `given`, unless it is empty. Otherwise from the first source that is configured: the environment,
// a web identity, the profile, the container, the instance's role. If that source fails, is
// incomplete or is not supported, the next one is not tried, as it would be another identity.
absl::StatusOr<AwsCredentials> FindAwsCredentials(const AwsCredentials& given,
                                                  const AwsSettings& settings,
                                                  const std::string& region, AwsMetadata& metadata,
                                                  const StillWanted& wanted);

}  // namespace pharos::net
