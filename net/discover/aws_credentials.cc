#include "net/discover/aws_credentials.h"

#include <algorithm>
#include <array>
#include <initializer_list>
#include <nlohmann/json.hpp>
#include <pugixml.hpp>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "base/text/url.h"
#include "net/discover/request.h"
#include "net/http/url.h"

namespace pharos::net {
namespace {

constexpr size_t kAwsFileBytesMax = size_t{1} << 20;

using Found = absl::StatusOr<AwsCredentials>;

Found From(std::string_view source, const Found& found) {
  if (found.ok() && found->complete()) return found;
  const absl::Status why =
      found.ok() ? absl::UnavailableError("the response has no keys") : found.status();
  return absl::Status(why.code(), absl::StrFormat("%s: %s", source, why.message()));
}

Found BothKeys(std::string_view source, const AwsCredentials& keys) {
  if (keys.complete()) return keys;
  return absl::InvalidArgumentError(
      absl::StrFormat("%s has only %s; expected both an access key ID and a secret access key",
                      source, keys.key.empty() ? "a secret access key" : "an access key ID"));
}

// Fails if the profile has one of these settings.
absl::Status RefuseSettings(const AwsSettings& settings, std::initializer_list<const char*> names) {
  for (const char* name : names) {
    if (settings.OfProfile(name).empty()) continue;
    return absl::UnimplementedError(absl::StrFormat(
        "the profile \"%s\" has %s, which is not supported; expected access keys or "
        "web_identity_token_file, or use exec=COMMAND with the AWS CLI",
        settings.profile_name(), name));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> ReadTokenFile(const std::string& path) {
  ASSIGN_OR_RETURN(const std::string token, ReadTextFile(path, kAwsFileBytesMax));
  return std::string(absl::StripAsciiWhitespace(token));
}

// As the container's endpoint and the metadata service return them.
Found ParseKeys(const absl::StatusOr<std::string>& text) {
  RETURN_IF_ERROR(text.status());
  const nlohmann::json keys = nlohmann::json::parse(*text, nullptr, false);
  const auto member = [&keys](const char* name) {
    const auto found = keys.find(name);
    return found != keys.end() && found->is_string() ? found->get<std::string>() : "";
  };
  return AwsCredentials{member("AccessKeyId"), member("SecretAccessKey"), member("Token")};
}

Found AssumeWebIdentity(const AwsSettings& settings, const std::string& region,
                        const StillWanted& wanted) {
  const std::string role = settings.Get("role_arn"), session = settings.Get("role_session_name");
  if (role.empty()) return absl::InvalidArgumentError("AWS_ROLE_ARN is not set");
  ASSIGN_OR_RETURN(const std::string token, ReadTokenFile(settings.Get("web_identity_token_file")));
  ASSIGN_OR_RETURN(HttpRequest request, settings.Request(settings.Endpoint("sts", region)));
  request.body = absl::StrCat(
      "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=", EncodePathPart(role),
      "&RoleSessionName=", EncodePathPart(session.empty() ? "pharos" : session),
      "&WebIdentityToken=", EncodePathPart(token));
  ASSIGN_OR_RETURN(const HttpReply reply, SendRequest(request, wanted));
  pugi::xml_document document;
  document.load_buffer(reply.body.data(), reply.body.size());
  const auto text = [&document](const char* path) -> std::string {
    return document.select_node(path).node().text().get();
  };
  if (reply.code != 200) {
    return absl::UnavailableError(absl::StrFormat("status %d: %s: %s", reply.code,
                                                  text("//Error/Code"), text("//Error/Message")));
  }
  return AwsCredentials{text("//Credentials/AccessKeyId"), text("//Credentials/SecretAccessKey"),
                        text("//Credentials/SessionToken")};
}

// The SDKs send the authorization token in the clear only to this host and to ECS and EKS.
bool IsContainerEndpoint(const std::string& url) {
  constexpr std::array<std::string_view, 3> kHosts = {"169.254.170.2", "169.254.170.23",
                                                      "[fd00:ec2::23]"};
  return url.starts_with("https://") || Url(url).is_loopback() ||
         std::ranges::find(kHosts, Url(url).host()) != kHosts.end();
}

Found AskContainer(const std::string& url, const StillWanted& wanted) {
  if (!IsContainerEndpoint(url)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "the endpoint is %s; expected HTTPS, loopback, or the address of ECS or EKS",
        RedactUrl(url)));
  }
  std::string token = Environment("AWS_CONTAINER_AUTHORIZATION_TOKEN");
  if (const auto file = Environment("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"); !file.empty()) {
    ASSIGN_OR_RETURN(token, ReadTokenFile(file));
  }
  if (token.find_first_of("\r\n") != std::string::npos) {
    return absl::InvalidArgumentError("the authorization token has several lines; expected one");
  }
  HttpRequest request = ProviderRequest(url);
  request.use_proxy = false;
  if (!token.empty()) request.headers = {"Authorization: " + token};
  ASSIGN_OR_RETURN(const HttpReply reply, SendRequest(request, wanted));
  if (reply.code == 200) return ParseKeys(reply.body);
  return absl::UnavailableError(
      absl::StrFormat("%s returned status %d", RedactUrl(url), reply.code));
}

Found AskInstance(AwsMetadata& metadata) {
  const std::string folder = "meta-data/iam/security-credentials/";
  ASSIGN_OR_RETURN(const std::string roles, metadata.Get(folder));
  return ParseKeys(metadata.Get(folder + roles.substr(0, roles.find('\n'))));
}

}  // namespace

Found FindAwsCredentials(const AwsCredentials& given, const AwsSettings& settings,
                         const std::string& region, AwsMetadata& metadata,
                         const StillWanted& wanted) {
  if (!given.empty()) return BothKeys("the expression", given);
  AwsCredentials keys{Environment("AWS_ACCESS_KEY_ID", Environment("AWS_ACCESS_KEY")),
                      Environment("AWS_SECRET_ACCESS_KEY", Environment("AWS_SECRET_KEY")),
                      Environment("AWS_SESSION_TOKEN")};
  if (!keys.empty()) return BothKeys("the environment", keys);
  if (Environment("AWS_WEB_IDENTITY_TOKEN_FILE").empty()) {
    RETURN_IF_ERROR(settings.profile_status());
    RETURN_IF_ERROR(RefuseSettings(settings, {"source_profile", "credential_source"}));
  }
  if (!settings.Get("web_identity_token_file").empty()) {
    return From("web identity", AssumeWebIdentity(settings, region, wanted));
  }
  RETURN_IF_ERROR(RefuseSettings(settings, {"role_arn"}));
  keys = {settings.OfProfile("aws_access_key_id"), settings.OfProfile("aws_secret_access_key"),
          settings.OfProfile("aws_session_token")};
  if (!keys.empty())
    return BothKeys(absl::StrCat("the profile \"", settings.profile_name(), "\""), keys);
  RETURN_IF_ERROR(RefuseSettings(settings, {"credential_process", "sso_session", "sso_start_url",
                                            "sso_account_id", "sso_role_name", "login_session"}));
  const std::string relative = Environment("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  const std::string container = relative.empty() ? Environment("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                                                 : "http://169.254.170.2" + relative;
  if (!container.empty()) return From("container credentials", AskContainer(container, wanted));
  return From(
      "none are in the expression, the environment or the shared files, and the instance has no "
      "role",
      AskInstance(metadata));
}

}  // namespace pharos::net
