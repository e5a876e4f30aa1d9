#include "acl/login/auth_config.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "base/text/utf8.h"

namespace pharos::acl {
namespace {

constexpr const char* kJwtAlgorithms[] = {"RS256", "RS384", "RS512", "PS256", "PS384",
                                          "PS512", "ES256", "ES384", "ES512", "EdDSA"};

// As in Consul, 0 is the default and a negative value is none.
void FillLeeway(absl::Duration& leeway, absl::Duration usual) {
  leeway = leeway == absl::ZeroDuration() ? usual : std::max(leeway, absl::ZeroDuration());
}

absl::Status CheckUrl(const char* field, const std::string& url) {
  if (absl::StartsWithIgnoreCase(url, "https://") || absl::StartsWithIgnoreCase(url, "http://"))
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      absl::StrFormat("%s is \"%s\"; expected an http:// or https:// URL", field, url));
}

absl::Status CheckMappings(const char* field, const TextPairs& mappings) {
  std::set<std::string> names;
  for (const auto& [claim, name] : mappings) {
    if (names.insert(name).second) continue;
    return absl::InvalidArgumentError(
        absl::StrFormat("%s maps several claims to \"%s\"; expected one", field, name));
  }
  return absl::OkStatus();
}

absl::Status CheckJwtConfig(const JwtConfig& config) {
  const int sources = (config.public_keys.empty() ? 0 : 1) + (config.jwks_url.empty() ? 0 : 1) +
                      (config.discovery_url.empty() ? 0 : 1);
  if (sources != 1) {
    return absl::InvalidArgumentError(
        absl::StrFormat("Config has %d sources of keys; expected exactly one of "
                        "JWTValidationPubKeys, JWKSURL and OIDCDiscoveryURL",
                        sources));
  }
  if (!config.jwks_url.empty()) RETURN_IF_ERROR(CheckUrl("JWKSURL", config.jwks_url));
  if (!config.discovery_url.empty())
    RETURN_IF_ERROR(CheckUrl("OIDCDiscoveryURL", config.discovery_url));
  for (const std::string& algorithm : config.algorithms) {
    if (std::ranges::count(kJwtAlgorithms, algorithm) > 0) continue;
    return absl::InvalidArgumentError(absl::StrFormat("JWTSupportedAlgs has \"%s\"; expected %s",
                                                      algorithm,
                                                      absl::StrJoin(kJwtAlgorithms, ", ")));
  }
  RETURN_IF_ERROR(CheckMappings("ClaimMappings", config.claims));
  return CheckMappings("ListClaimMappings", config.list_claims);
}

void WeakenString(nlohmann::json& value) {
  if (value.is_boolean()) value = value.get<bool>() ? "1" : "0";
  if (value.is_number()) value = value.dump();
}

void WeakenList(nlohmann::json& value) {
  // NOLINTNEXTLINE(readability-container-size-empty): no JSON string is empty().
  if (value.empty() || value == "") value = nlohmann::json::array();
  if (!value.is_array()) value = nlohmann::json::array({value});
  for (nlohmann::json& each : value) WeakenString(each);
}

// HCL makes a list of maps out of a block.
void WeakenMap(nlohmann::json& value) {
  if (value.is_array() && std::ranges::all_of(value, &nlohmann::json::is_object)) {
    nlohmann::json merged = nlohmann::json::object();
    for (const nlohmann::json& each : value) merged.update(each);
    value = std::move(merged);
  }
  for (nlohmann::json& each : value) WeakenString(each);
}

void WeakenDuration(nlohmann::json& value) {
  int64_t number = 0;
  if (value.is_string() && ParseInteger(value.get<std::string>(), number)) value = number;
  if (value.is_number_float())
    value = absl::ToInt64Nanoseconds(absl::Nanoseconds(value.get<double>()));
}

// Converts values to the types of their fields, as Consul does with mapstructure's weak decoding.
nlohmann::json WithWeakTypes(nlohmann::json config) {
  if (!config.is_object()) return config;
  for (const auto& [given, value] : config.items()) {
    const std::string name = FoldFieldName(given);
    if (IsOneOf(name, {"jwtvalidationpubkeys", "jwtsupportedalgs", "boundaudiences"})) {
      WeakenList(value);
    } else if (name.ends_with("claimmappings")) {
      WeakenMap(value);
    } else if (name.ends_with("leeway")) {
      WeakenDuration(value);
    } else {
      WeakenString(value);
    }
  }
  return config;
}

absl::StatusOr<AuthConfig> ParseJwtConfig(const nlohmann::json& value) {
  JwtConfig config;
  std::string discovery_authorities;
  RETURN_IF_ERROR(ObjectReader(value, "Config")
                      .Strings("JWTValidationPubKeys", config.public_keys)
                      .String("JWKSURL", config.jwks_url)
                      .String("JWKSCACert", config.authorities)
                      .String("OIDCDiscoveryURL", config.discovery_url)
                      .String("OIDCDiscoveryCACert", discovery_authorities)
                      .Strings("JWTSupportedAlgs", config.algorithms)
                      .Strings("BoundAudiences", config.audiences)
                      .String("BoundIssuer", config.issuer)
                      .Pairs("ClaimMappings", config.claims)
                      .Pairs("ListClaimMappings", config.list_claims)
                      .Duration("ClockSkewLeeway", config.clock_skew)
                      .Duration("ExpirationLeeway", config.expiration_leeway)
                      .Duration("NotBeforeLeeway", config.not_before_leeway)
                      .Finish());
  if (!config.discovery_url.empty()) {
    config.authorities = std::move(discovery_authorities);
    if (config.issuer.empty()) config.issuer = config.discovery_url;
    config.discovers_algorithms = config.algorithms.empty();
  }
  // The keys then decide.
  if (config.algorithms.empty()) {
    config.algorithms.assign(std::begin(kJwtAlgorithms), std::end(kJwtAlgorithms));
  }
  FillLeeway(config.clock_skew, absl::Seconds(60));
  FillLeeway(config.expiration_leeway, absl::Seconds(150));
  FillLeeway(config.not_before_leeway, absl::Seconds(150));
  RETURN_IF_ERROR(CheckJwtConfig(config));
  return config;
}

absl::StatusOr<AuthConfig> ParseKubernetesConfig(const nlohmann::json& value) {
  KubernetesConfig config;
  RETURN_IF_ERROR(ObjectReader(value, "Config")
                      .String("Host", config.host)
                      .String("CACert", config.authorities)
                      .String("ServiceAccountJWT", config.bearer_token)
                      .Finish());
  if (config.host.empty() || config.authorities.empty() || config.bearer_token.empty()) {
    return absl::InvalidArgumentError("Config needs Host, CACert and ServiceAccountJWT");
  }
  if (config.authorities.find("-----BEGIN CERTIFICATE-----") == std::string::npos) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "CACert is \"%s\"; expected a certificate in PEM", ToUtf8(config.authorities, 64)));
  }
  if (config.host.find("://") == std::string::npos) config.host.insert(0, "https://");
  while (config.host.ends_with('/')) config.host.pop_back();
  RETURN_IF_ERROR(CheckUrl("Host", config.host));
  config.bearer_token = std::string(TrimSpace(config.bearer_token));
  // It goes into a header.
  if (!std::ranges::all_of(config.bearer_token, [](char c) { return c > ' ' && c <= '~'; }) ||
      std::ranges::count(config.bearer_token, '.') != 2) {
    return absl::InvalidArgumentError(
        "ServiceAccountJWT is not a JWT; expected three parts separated by dots");
  }
  return config;
}

}  // namespace

absl::StatusOr<AuthConfig> ParseAuthConfig(const v1::AuthMethod& method) {
  ASSIGN_OR_RETURN(const nlohmann::json value, ParseJsonBody(method.config()));
  if (method.type() == "jwt") return ParseJwtConfig(WithWeakTypes(value));
  if (method.type() == "kubernetes") return ParseKubernetesConfig(value);
  return absl::InvalidArgumentError(
      absl::StrFormat("Type is \"%s\"; expected jwt or kubernetes", method.type()));
}

absl::Status CheckNewAuthConfig(const AuthConfig& config) {
  // With the other sources of keys, an empty list refuses every JWT that has an audience.
  const auto* const jwt = std::get_if<JwtConfig>(&config);
  if (jwt == nullptr || jwt->discovery_url.empty() || !jwt->audiences.empty())
    return absl::OkStatus();
  return absl::InvalidArgumentError(
      "OIDCDiscoveryURL without BoundAudiences would accept JWTs that were issued for other "
      "services; add \"BoundAudiences\": [\"AUDIENCE\"] to Config, with the aud claim of your "
      "JWTs");
}

LoginIdentity ExampleIdentity(const AuthConfig& config) {
  constexpr char kExample[] = "example";
  LoginIdentity identity;
  if (const auto* const jwt = std::get_if<JwtConfig>(&config)) {
    for (const auto& [claim, name] : jwt->claims) identity.value.emplace_back(name, kExample);
    for (const auto& [claim, name] : jwt->list_claims) identity.list.emplace_back().first = name;
  } else {
    identity.serviceaccount = {{"namespace", kExample}, {"name", kExample}, {"uid", kExample}};
  }
  return identity;
}

}  // namespace pharos::acl
