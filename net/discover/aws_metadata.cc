#include "net/discover/aws_metadata.h"

#include <utility>
#include <vector>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "base/status_macros.h"
#include "net/discover/request.h"
#include "net/http/url.h"

namespace pharos::net {
namespace {

// On EC2 the service answers at once.
constexpr absl::Duration kMetadataTakes = absl::Seconds(2);

}  // namespace

absl::StatusOr<std::string> AwsMetadata::Ask(const char* method, const std::string& path,
                                             std::vector<std::string> headers) const {
  std::string endpoint = settings_.Get("ec2_metadata_service_endpoint");
  if (endpoint.empty()) {
    const std::string mode = settings_.Get("ec2_metadata_service_endpoint_mode");
    endpoint =
        absl::EqualsIgnoreCase(mode, "IPv6") ? "http://[fd00:ec2::254]" : "http://169.254.169.254";
  }
  HttpRequest request =
      ProviderRequest(absl::StrCat(absl::StripSuffix(endpoint, "/"), "/latest/", path));
  request.default_scheme = "http";
  request.method = method;
  request.headers = std::move(headers);
  request.use_proxy = false;  // A proxy would tell of its own instance.
  request.connect_timeout = request.timeout = kMetadataTakes;
  ASSIGN_OR_RETURN(HttpReply reply, SendRequest(request, wanted_));
  if (reply.code == 200) return std::move(reply.body);
  return absl::UnavailableError(
      absl::StrFormat("%s %s returned status %d", method, RedactUrl(request.url), reply.code));
}

absl::StatusOr<std::string> AwsMetadata::Get(const std::string& path) {
  if (settings_.IsTrue("ec2_metadata_disabled")) {
    return absl::FailedPreconditionError("AWS_EC2_METADATA_DISABLED is set");
  }
  if (!token_) {
    const absl::StatusOr<std::string> token =
        Ask("PUT", "api/token", {"X-aws-ec2-metadata-token-ttl-seconds: 60"});
    const bool falls_back =
        absl::IsUnavailable(token.status()) && !settings_.IsTrue("ec2_metadata_v1_disabled");
    if (!token.ok() && !falls_back) return token.status();
    token_ = token.value_or("");
  }
  if (!token_->empty()) {
    return Ask("GET", path, {"X-aws-ec2-metadata-token: " + *token_});
  }
  absl::StatusOr<std::string> text = Ask("GET", path, {});
  if (text.ok()) return text;
  return absl::Status(text.status().code(),
                      absl::StrCat(text.status().message(),
                                   " (without a session token, as none was issued; a container may "
                                   "need a metadata hop limit of 2)"));
}

}  // namespace pharos::net
