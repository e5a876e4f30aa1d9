// Auth methods, binding rules, key sets, tokens and claims. No input can carry a valid signature.

#include <cstddef>
#include <cstdint>
#include <string>

#include "acl/login/binding_rules.h"
#include "acl/login/jwt_claims.h"
#include "acl/login/jwt_keys.h"
#include "agent/api/login_body.h"
#include "base/check.h"

namespace acl = pharos::acl;
namespace agent = pharos::agent;

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const std::string text(reinterpret_cast<const char*>(data), size);
  static const auto& keys = *new acl::JwtKeys(*acl::JwtKeys::FromKeySet(R"({"keys": [
      {"kty": "RSA", "e": "AQAB", "n": "yC4vXkFsVtMq0P1hQ7mR2sZbN8aJdL5wKe3uTgHi6oBxUcYf9zWnArEpOlIjSvD1"},
      {"kty": "OKP", "crv": "Ed25519", "x": "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo"}]})"));
  CHECK(keys.size() == 2 && !keys.Verify(text, {"RS256", "PS256", "ES256", "EdDSA"}).ok());
  (void)acl::JwtKeys::FromKeySet(text);
  (void)acl::JwtKeys::FromPem({text});
  (void)agent::ParseLoginBody(text);
  if (const auto method = agent::ParseAuthMethodBody(text); method.ok())
    (void)acl::ParseAuthConfig(*method);
  acl::JwtConfig config;
  config.claims = {{"/a/0", "a"}, {"b", "b"}};
  config.list_claims = {{"c", "c"}};
  (void)acl::IdentityOfClaims(config, text, absl::FromUnixSeconds(5));
  if (const auto rule = agent::ParseBindingRuleBody(text); rule.ok()) {
    (void)acl::CheckBindingRule(*rule, acl::ExampleIdentity(config));
  }
  return 0;
}
