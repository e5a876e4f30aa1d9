#include "net/discover/aws_credentials.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <pugixml.hpp>
#include <string_view>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/file.h"
#include "base/status_macros.h"
#include "base/url.h"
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

// Of an INI file.
std::string ReadSetting(const std::string& path, const std::string& section,
                        const std::string& name) {
  const std::string text = ReadFile(path, kAwsFileBytesMax).value_or("");
  bool in_section = false;
  std::string value;
  for (absl::string_view line : absl::StrSplit(absl::StripPrefix(text, "\xef\xbb\xbf"), '\n')) {
    line = absl::StripAsciiWhitespace(line.substr(0, std::min(line.find(" #"), line.find(" ;"))));
    if (absl::ConsumePrefix(&line, "[")) {
      in_section = absl::StripAsciiWhitespace(line.substr(0, line.find(']'))) == section;
      continue;
    }
    const std::pair<absl::string_view, absl::string_view> parts =
        absl::StrSplit(line, absl::MaxSplits('=', 1));
    if (in_section && absl::EqualsIgnoreCase(absl::StripAsciiWhitespace(parts.first), name)) {
      value = std::string(absl::StripAsciiWhitespace(parts.second));
    }
  }
  return value;
}

absl::StatusOr<std::string> ReadTokenFile(const std::string& path) {
  ASSIGN_OR_RETURN(const std::string token, ReadFile(path, kAwsFileBytesMax));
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

Found AssumeWebIdentity(const std::string& token_file, const std::string& role,
                        const std::string& region, const StillWanted& wanted) {
  if (role.empty()) return absl::InvalidArgumentError("AWS_ROLE_ARN is not set");
  ASSIGN_OR_RETURN(const std::string token, ReadTokenFile(token_file));
  HttpRequest request = ProviderRequest(AwsEndpoint("sts", "AWS_ENDPOINT_URL_STS", region));
  request.method = "POST";
  request.headers = {"Content-Type: application/x-www-form-urlencoded"};
  request.body = absl::StrCat(
      "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&RoleArn=", EncodePathPart(role),
      "&RoleSessionName=", EncodePathPart(Environment("AWS_ROLE_SESSION_NAME", "pharos")),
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

std::string AwsProfileSetting(const std::string& name) {
  const std::string profile = Environment("AWS_PROFILE", "default");
  const std::string folder = Environment("HOME", "/root") + "/.aws/";
  const std::string config = Environment("AWS_CONFIG_FILE", folder + "config");
  std::string value = ReadSetting(
      Environment("AWS_SHARED_CREDENTIALS_FILE", folder + "credentials"), profile, name);
  if (value.empty()) value = ReadSetting(config, "profile " + profile, name);
  return value.empty() && profile == "default" ? ReadSetting(config, profile, name) : value;
}

std::string AwsEndpoint(const std::string& service, const char* variable,
                        const std::string& region) {
  const std::string given = Environment(variable, Environment("AWS_ENDPOINT_URL"));
  if (!given.empty()) return absl::StrCat(absl::StripSuffix(given, "/"), "/");
  return absl::StrCat("https://", service, ".", region, ".amazonaws.com",
                      region.starts_with("cn-") ? ".cn/" : "/");
}

Found FindAwsCredentials(const std::string& region, AwsMetadata& metadata,
                         const StillWanted& wanted) {
  AwsCredentials keys{Environment("AWS_ACCESS_KEY_ID"), Environment("AWS_SECRET_ACCESS_KEY"),
                      Environment("AWS_SESSION_TOKEN")};
  if (keys.complete()) return keys;
  const std::string identity =
      Environment("AWS_WEB_IDENTITY_TOKEN_FILE", AwsProfileSetting("web_identity_token_file"));
  if (!identity.empty()) {
    const std::string role = Environment("AWS_ROLE_ARN", AwsProfileSetting("role_arn"));
    return From("web identity", AssumeWebIdentity(identity, role, region, wanted));
  }
  keys = {AwsProfileSetting("aws_access_key_id"), AwsProfileSetting("aws_secret_access_key"),
          AwsProfileSetting("aws_session_token")};
  if (keys.complete()) return keys;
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
