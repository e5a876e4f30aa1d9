#include "acl/login/jwt_claims.h"

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>
#include <optional>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "base/json/json_body.h"
#include "base/status_macros.h"

namespace pharos::acl {
namespace {

// By name or by JSON pointer (RFC 6901). Null if it is absent or null.
const nlohmann::json* FindClaim(const nlohmann::json& claims, const std::string& name) {
  std::vector<std::string> path = {name};
  if (name.starts_with('/')) {
    path = absl::StrSplit(name.substr(1), '/');
    for (std::string& step : path) absl::StrReplaceAll({{"~1", "/"}, {"~0", "~"}}, &step);
  }
  const nlohmann::json* at = &claims;
  for (const std::string& step : path) {
    size_t position = 0;
    if (at->is_array() && absl::SimpleAtoi(step, &position) && position < at->size()) {
      at = &(*at)[position];
    } else if (at->contains(step)) {
      at = &at->at(step);
    } else {
      return nullptr;
    }
  }
  return at->is_null() ? nullptr : at;
}

absl::StatusOr<std::string> ClaimText(const nlohmann::json& value, const std::string& name) {
  if (value.is_string()) return value.get<std::string>();
  // As in Consul, a fraction is dropped. Adding zero turns -0 into 0.
  if (value.is_number_float())
    return absl::StrFormat("%.0f", std::trunc(value.get<double>()) + 0.0);
  if (value.is_number() || value.is_boolean()) return value.dump();
  return absl::InvalidArgumentError(
      absl::StrFormat("its claim \"%s\" has the type %s; expected a string, a number or a boolean",
                      name, value.type_name()));
}

// One value counts as a list of one.
absl::StatusOr<std::vector<std::string>> ClaimList(const nlohmann::json& claims,
                                                   const std::string& name) {
  std::vector<std::string> values;
  const nlohmann::json* const found = FindClaim(claims, name);
  if (found == nullptr) return values;
  for (const nlohmann::json& each : found->is_array() ? *found : nlohmann::json::array({*found})) {
    ASSIGN_OR_RETURN(values.emplace_back(), ClaimText(each, name));
  }
  return values;
}

absl::StatusOr<std::optional<absl::Time>> ClaimTime(const nlohmann::json& claims,
                                                    const char* name) {
  const nlohmann::json* const found = FindClaim(claims, name);
  if (found == nullptr || *found == 0) return std::nullopt;  // Go writes 0 for an unset time.
  if (found->is_number()) return absl::UnixEpoch() + absl::Seconds(found->get<double>());
  if (int64_t seconds = 0;
      found->is_string() && absl::SimpleAtoi(found->get<std::string>(), &seconds)) {
    return absl::FromUnixSeconds(seconds);
  }
  return absl::InvalidArgumentError(absl::StrFormat("its claim \"%s\" is not a number", name));
}

absl::Status CheckClaimTimes(const JwtConfig& config, const nlohmann::json& claims,
                             absl::Time now) {
  ASSIGN_OR_RETURN(const auto issued, ClaimTime(claims, "iat"));
  ASSIGN_OR_RETURN(const auto not_before, ClaimTime(claims, "nbf"));
  ASSIGN_OR_RETURN(const auto expires, ClaimTime(claims, "exp"));
  if (!issued && !not_before && !expires) {
    return absl::InvalidArgumentError("it has no time; expected iat, nbf or exp");
  }
  absl::Time start =
      std::max(issued.value_or(absl::InfinitePast()), not_before.value_or(absl::InfinitePast()));
  const absl::Time end = expires.value_or(start + config.expiration_leeway);
  if (expires && !config.discovery_url.empty()) {
    start = not_before.value_or(absl::InfinitePast());  // With discovery, Consul ignores `iat`.
  } else if (!issued && !not_before) {
    start = end - config.not_before_leeway;
  }
  if (now + config.clock_skew >= start && now - config.clock_skew <= end) return absl::OkStatus();
  const auto text = [](absl::Time time) {
    return absl::FormatTime(absl::RFC3339_sec, time, absl::UTCTimeZone());
  };
  return absl::InvalidArgumentError(absl::StrFormat(
      "it %s: it is valid from %s to %s, and the server's time is %s%s",
      now > end ? "has expired" : "is not valid yet", text(start), text(end), text(now),
      !expires                               ? " (it has no exp; see ExpirationLeeway)"
      : !issued && !not_before && now <= end ? " (it has no iat or nbf; see NotBeforeLeeway)"
                                             : ""));
}

}  // namespace

absl::StatusOr<LoginIdentity> IdentityOfClaims(const JwtConfig& config, std::string_view payload,
                                               absl::Time now) {
  const absl::StatusOr<nlohmann::json> claims = ParseJsonBody(payload);
  if (!claims.ok() || !claims->is_object())
    return absl::InvalidArgumentError("its payload is not a JSON object");
  RETURN_IF_ERROR(CheckClaimTimes(config, *claims, now));
  const nlohmann::json* const issuer = FindClaim(*claims, "iss");
  if (!config.issuer.empty() && (issuer == nullptr || *issuer != config.issuer)) {
    return absl::InvalidArgumentError(
        absl::StrFormat("its issuer is %s; expected \"%s\"%s",
                        issuer == nullptr ? "missing" : issuer->dump(), config.issuer,
                        config.discovery_url.empty() || config.issuer == config.discovery_url
                            ? ""
                            : " (BoundIssuer, which Consul ignores with OIDCDiscoveryURL)"));
  }
  ASSIGN_OR_RETURN(const std::vector<std::string> audiences, ClaimList(*claims, "aud"));
  // Discovery without BoundAudiences accepts every audience. Only stored methods can have that.
  const bool checks_audience =
      !config.audiences.empty() || (!audiences.empty() && config.discovery_url.empty());
  if (checks_audience &&
      std::ranges::find_first_of(audiences, config.audiences) == audiences.end()) {
    return absl::InvalidArgumentError(
        absl::StrFormat("its audiences are %s; expected one of BoundAudiences, %s",
                        nlohmann::json(audiences).dump(), nlohmann::json(config.audiences).dump()));
  }
  LoginIdentity identity;
  for (const auto& [claim, name] : config.claims) {
    const nlohmann::json* const found = FindClaim(*claims, claim);
    if (found == nullptr) {
      identity.absent.push_back(name);
      continue;
    }
    ASSIGN_OR_RETURN(std::string text, ClaimText(*found, claim));
    identity.value.emplace_back(name, std::move(text));
  }
  for (const auto& [claim, name] : config.list_claims) {
    if (FindClaim(*claims, claim) == nullptr) continue;
    ASSIGN_OR_RETURN(std::vector<std::string> values, ClaimList(*claims, claim));
    std::erase(values, "");
    identity.list.emplace_back(name, std::move(values));
  }
  return identity;
}

}  // namespace pharos::acl
