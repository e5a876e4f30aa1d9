#include "net/discover/aws_settings.h"

#include <unistd.h>

#include <algorithm>
#include <string_view>

#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/files/file.h"
#include "base/files/text_file.h"
#include "base/status_macros.h"
#include "net/discover/request.h"

namespace pharos::net {
namespace {

constexpr size_t kSharedFileBytesMax = size_t{1} << 20;

struct AwsPartition {
  std::string_view region_prefix;
  const char *domain, *dual_stack_domain;
};
constexpr AwsPartition kAwsPartitions[] = {
    {"cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn"},
    {"eusc-", "amazonaws.eu", "api.amazonwebservices.eu"},
    {"us-iso-", "c2s.ic.gov", "api.aws.ic.gov"},
    {"us-isob-", "sc2s.sgov.gov", "api.aws.scloud"},
    {"eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk"},
    {"us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov"},
    {"", "amazonaws.com", "api.aws"}};

using IniSection = std::map<std::string, std::string>;
using IniFile = std::map<std::string, IniSection>;

std::string Unquoted(absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  const bool is_quoted =
      text.size() >= 2 && text.front() == text.back() && (text[0] == '"' || text[0] == '\'');
  return std::string(is_quoted ? text.substr(1, text.size() - 2) : text);
}

absl::string_view WithoutComment(absl::string_view line) {
  for (size_t i = 0; i < line.size(); ++i) {
    const bool starts_word = i == 0 || line[i - 1] == ' ' || line[i - 1] == '\t';
    if (starts_word && (line[i] == '#' || line[i] == ';')) return line.substr(0, i);
  }
  return line;
}

// `profile  "a b"` becomes `profile a b`.
std::string SectionName(absl::string_view text) {
  text = absl::StripAsciiWhitespace(text);
  const size_t blank = text.find_first_of(" \t");
  if (blank == absl::string_view::npos) return std::string(text);
  return absl::StrCat(text.substr(0, blank), " ", Unquoted(text.substr(blank)));
}

// Empty if there is no such file. Errors do not quote lines, which may contain secrets.
absl::StatusOr<IniFile> ReadIniFile(const std::string& path) {
  IniFile file;
  if (access(path.c_str(), F_OK) != 0) return file;
  ASSIGN_OR_RETURN(const std::string text, ReadTextFile(path, kSharedFileBytesMax));
  IniSection* section = nullptr;
  std::string parent;  // A setting without a value, to which lines that are indented more belong.
  size_t parent_indent = 0;
  int number = 0;
  for (absl::string_view line : absl::StrSplit(text, absl::StrContains(text, '\n') ? '\n' : '\r')) {
    ++number;
    const size_t indent = line.find_first_not_of(" \t");
    line = absl::StripAsciiWhitespace(WithoutComment(line));
    if (line.empty()) continue;
    if (absl::StartsWith(line, "[") && absl::StrContains(line, ']')) {
      section = &file[SectionName(line.substr(1, line.find(']') - 1))];
      parent.clear();
      continue;
    }
    const size_t separator = line.find_first_of("=:");
    if (separator == absl::string_view::npos) continue;  // The SDK for Go skips such lines.
    if (section == nullptr) {
      return absl::InvalidArgumentError(absl::StrFormat(
          "%s:%d: the setting is in no section; expected a line such as [default] before it", path,
          number));
    }
    const std::string name = absl::AsciiStrToLower(Unquoted(line.substr(0, separator)));
    const std::string value = Unquoted(line.substr(separator + 1));
    if (!parent.empty() && indent > parent_indent) {
      (*section)[absl::StrCat(parent, ".", name)] = value;
      continue;
    }
    (*section)[name] = value;
    parent = value.empty() ? name : "";
    parent_indent = indent;
  }
  return file;
}

std::string SettingOf(const IniSection& section, const std::string& name) {
  const auto found = section.find(name);
  return found == section.end() ? "" : found->second;
}

}  // namespace

AwsSettings::AwsSettings()
    : profile_name_(Environment("AWS_PROFILE", Environment("AWS_DEFAULT_PROFILE", "default"))) {
  profile_status_ = ReadProfile();
}

absl::Status AwsSettings::ReadProfile() {
  const std::string folder = Environment("HOME", "/root") + "/.aws/";
  const std::string config_path = Environment("AWS_CONFIG_FILE", folder + "config");
  const std::string keys_path = Environment("AWS_SHARED_CREDENTIALS_FILE", folder + "credentials");
  ASSIGN_OR_RETURN(IniFile config, ReadIniFile(config_path));
  ASSIGN_OR_RETURN(IniFile keys, ReadIniFile(keys_path));
  const std::string header = "profile " + profile_name_;
  if (profile_name_ != "default" && !keys.contains(profile_name_) && !config.contains(header)) {
    return absl::NotFoundError(
        absl::StrFormat("the profile \"%s\" does not exist; expected [%s] in %s or [%s] in %s",
                        profile_name_, profile_name_, keys_path, header, config_path));
  }
  // A merge does not replace a setting that is there.
  profile_ = keys[profile_name_];
  if (profile_.contains("aws_access_key_id")) profile_.try_emplace("aws_session_token");
  profile_.merge(config[header]);
  if (profile_name_ == "default") profile_.merge(config["default"]);
  services_ = config["services " + OfProfile("services")];
  return absl::OkStatus();
}

std::string AwsSettings::OfProfile(const std::string& name) const {
  return SettingOf(profile_, name);
}

std::string AwsSettings::Get(const std::string& name) const {
  return Environment(("AWS_" + absl::AsciiStrToUpper(name)).c_str(), OfProfile(name));
}

bool AwsSettings::IsTrue(const std::string& name) const {
  return absl::EqualsIgnoreCase(Get(name), "true");
}

std::string AwsSettings::ConfiguredEndpoint(const std::string& service) const {
  if (IsTrue("ignore_configured_endpoint_urls")) return "";
  const std::string variable = "AWS_ENDPOINT_URL_" + absl::AsciiStrToUpper(service);
  for (const std::string& url :
       {Environment(variable.c_str()), Environment("AWS_ENDPOINT_URL"),
        SettingOf(services_, service + ".endpoint_url"), OfProfile("endpoint_url")}) {
    if (!url.empty()) return url;
  }
  return "";
}

std::string AwsSettings::Endpoint(const std::string& service, const std::string& region) const {
  const std::string configured = ConfiguredEndpoint(service);
  if (!configured.empty()) return absl::StrCat(absl::StripSuffix(configured, "/"), "/");
  const AwsPartition& partition = *std::ranges::find_if(
      kAwsPartitions,
      [&region](const auto& each) { return region.starts_with(each.region_prefix); });
  const bool is_dual_stack = IsTrue("use_dualstack_endpoint");
  // The ordinary endpoints of GovCloud are its FIPS endpoints.
  const bool names_fips =
      IsTrue("use_fips_endpoint") && (is_dual_stack || !region.starts_with("us-gov-"));
  return absl::StrCat("https://", service, names_fips ? "-fips." : ".", region, ".",
                      is_dual_stack ? partition.dual_stack_domain : partition.domain, "/");
}

absl::StatusOr<HttpRequest> AwsSettings::Request(const std::string& url) const {
  HttpRequest request = ProviderRequest(url);
  request.method = "POST";
  request.headers = {"Content-Type: application/x-www-form-urlencoded; charset=utf-8"};
  const std::string bundle = Get("ca_bundle");
  if (bundle.empty()) return request;
  ASSIGN_OR_RETURN(request.ca_pem, ReadFile(bundle, kSharedFileBytesMax));
  if (absl::StrContains(request.ca_pem, "-----BEGIN ")) return request;
  return absl::InvalidArgumentError(
      absl::StrFormat("the CA bundle %s has no certificate; expected PEM", bundle));
}

}  // namespace pharos::net
