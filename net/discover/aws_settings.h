// Settings from the environment and the shared files, as the SDKs of AWS read them:
// https://docs.aws.amazon.com/sdkref/latest/guide/file-format.html
#pragma once

#include <map>
#include <string>

#include "absl/status/statusor.h"
#include "net/http/http_request.h"

namespace pharos::net {

class AwsSettings {
 public:
  // Reads the files of the selected profile.
  AwsSettings();

  // Fails if the selected profile does not exist or a file cannot be read. It then has no settings.
  const absl::Status& profile_status() const { return profile_status_; }
  const std::string& profile_name() const { return profile_name_; }

  // Each is empty if it is not set. Get prefers the variable AWS_NAME to the profile's `name`.
  std::string OfProfile(const std::string& name) const;
  std::string Get(const std::string& name) const;
  bool IsTrue(const std::string& name) const;

  // The URL of a service, such as `ec2`, with a final slash.
  std::string Endpoint(const std::string& service, const std::string& region) const;
  // A POST of a form to `url`, which trusts only the CAs of `ca_bundle` if that is set.
  absl::StatusOr<HttpRequest> Request(const std::string& url) const;

 private:
  // By name. A nested setting is named `PARENT.NAME`.
  using Section = std::map<std::string, std::string>;

  absl::Status ReadProfile();
  std::string ConfiguredEndpoint(const std::string& service) const;

  std::string profile_name_;
  absl::Status profile_status_;
  Section profile_, services_;
};

}  // namespace pharos::net
