#include "acl/login/verifiers.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "absl/strings/strip.h"
#include "acl/login/jwt_claims.h"
#include "acl/login/jwt_keys.h"
#include "acl/login/kubernetes_review.h"
#include "base/json/json_body.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/status_macros.h"
#include "net/discover/request.h"
#include "net/http/url.h"

namespace pharos::acl {
namespace {

// How soon a key that the provider has withdrawn stops working, and the pause after a failure.
constexpr absl::Duration kKeysKept = absl::Minutes(5);
constexpr absl::Duration kKeysRetry = absl::Seconds(30);
// Unknown keys cause a few fetches at once, and then one in each interval.
constexpr absl::Duration kKeyFetchInterval = absl::Seconds(1);
constexpr int kKeyFetchBurst = 4;
constexpr size_t kKeySetBytesMax = size_t{1} << 20;
constexpr absl::Duration kLoginWaitMax = absl::Seconds(15);
constexpr int kReviewsAtOnce = 4;

absl::Status TooManyLogins() {
  return absl::ResourceExhaustedError(
      "too many logins are waiting for the identity provider; try again");
}

absl::Status WithClientCertificateHint(const absl::Status& error) {
  const auto says = [&error](const char* text) { return absl::StrContains(error.message(), text); };
  if (!says("certificate required") && !says("bad certificate") && !says("client certificate"))
    return error;
  return absl::UnavailableError(absl::StrCat(
      error.message(),
      " (as in Consul, keys are fetched without a client certificate; expected a URL that "
      "needs none, or JWTValidationPubKeys)"));
}

absl::StatusOr<std::string> FetchDocument(const JwtConfig& config, const std::string& url,
                                          const net::StillWanted& wanted) {
  net::HttpRequest request = net::ProviderRequest(url);
  request.ca_pem = config.authorities;
  request.timeout = absl::Seconds(5);
  request.redirects = net::Redirects::kFollowUnlessTlsIsLost;
  request.reply_bytes_max = kKeySetBytesMax;
  absl::StatusOr<net::HttpReply> reply = net::SendRequest(request, wanted);
  if (!reply.ok()) return WithClientCertificateHint(reply.status());
  if (reply->code == 200) return std::move(reply->body);
  return absl::UnavailableError(
      absl::StrFormat("GET %s returned status %d; expected 200", net::RedactUrl(url), reply->code));
}

struct KeySource {
  std::string url;
  std::vector<std::string> algorithms;
};

struct KnownKeys {
  JwtKeys keys;
  std::vector<std::string> algorithms;
};

// OpenID Connect Discovery 1.0, section 4.
absl::StatusOr<KeySource> FindKeySource(const JwtConfig& config, const net::StillWanted& wanted) {
  if (!config.jwks_url.empty()) return KeySource{config.jwks_url, config.algorithms};
  const std::string url = std::string(absl::StripSuffix(config.discovery_url, "/")) +
                          "/.well-known/openid-configuration";
  ASSIGN_OR_RETURN(const std::string text, FetchDocument(config, url, wanted));
  std::string issuer;
  std::vector<std::string> listed;
  KeySource source{"", config.algorithms};
  const absl::StatusOr<nlohmann::json> value = ParseJsonBody(text);
  if (value.ok()) {
    ObjectReader(*value, "Discovery")
        .String("issuer", issuer)
        .String("jwks_uri", source.url)
        .Strings("id_token_signing_alg_values_supported", listed);
  }
  std::erase_if(source.algorithms, [&](const std::string& each) {
    return config.discovers_algorithms && each != "RS256" && std::ranges::count(listed, each) == 0;
  });
  if (issuer == config.discovery_url && !source.url.empty()) return source;
  return absl::UnavailableError(absl::StrFormat(
      "%s has the issuer \"%s\"; expected \"%s\" and a jwks_uri", net::RedactUrl(url),
      issuer.substr(0, 256), net::RedactUrl(config.discovery_url)));
}

}  // namespace

struct Verifiers::Method {
  bool has_remote_keys() const {
    const auto* const jwt = std::get_if<JwtConfig>(&config);
    return jwt != nullptr && jwt->public_keys.empty();
  }

  v1::AuthMethod definition;
  AuthConfig config;
  Mutex mutex;
  std::shared_ptr<const KnownKeys> known ABSL_GUARDED_BY(mutex);  // Null for Kubernetes.
  std::atomic<int64_t> refresh_ns = 0;
  // Used only by jobs, of which one runs at a time.
  MonotonicTime fetch_began = MonotonicTime::InfinitePast(),
                fetch_ended = MonotonicTime::InfinitePast();
  MonotonicTime fetches_paid_until = MonotonicTime::InfinitePast();
  absl::Status fetched;
};

absl::StatusOr<std::shared_ptr<Verifiers::Method>> Verifiers::Make(
    const v1::AuthMethod& definition) {
  auto method = std::make_shared<Method>();
  method->definition = definition;
  ASSIGN_OR_RETURN(method->config, ParseAuthConfig(definition));
  if (const auto* const jwt = std::get_if<JwtConfig>(&method->config)) {
    ASSIGN_OR_RETURN(JwtKeys keys, JwtKeys::FromPem(jwt->public_keys));
    const MutexLock lock(method->mutex);
    method->known = std::make_shared<KnownKeys>(KnownKeys{std::move(keys), jwt->algorithms});
  }
  return method;
}

absl::StatusOr<std::shared_ptr<Verifiers::Method>> Verifiers::Find(
    const State& state, const v1::AuthMethod& definition) {
  const MutexLock lock(mutex_);
  const auto found = methods_.find(definition.name());
  if (found != methods_.end() && found->second->definition.config() == definition.config())
    return found->second;
  std::erase_if(methods_,
                [&](const auto& each) { return state.FindAuthMethod(each.first) == nullptr; });
  ASSIGN_OR_RETURN(std::shared_ptr<Method> method, Make(definition));
  return methods_[definition.name()] = std::move(method);
}

absl::Status Verifiers::FetchKeys(Method& method) {
  const auto& config = std::get<JwtConfig>(method.config);
  const net::StillWanted wanted = [this] { return !pool_.is_stopping(); };
  ++counters_.key_fetches;
  ASSIGN_OR_RETURN(const KeySource source, FindKeySource(config, wanted));
  ASSIGN_OR_RETURN(const std::string text, FetchDocument(config, source.url, wanted));
  absl::StatusOr<JwtKeys> keys = JwtKeys::FromKeySet(text);
  if (!keys.ok())
    return absl::UnavailableError(net::RedactUrl(source.url) + ": " +
                                  std::string(keys.status().message()));
  const MutexLock lock(method.mutex);
  method.known = std::make_shared<KnownKeys>(KnownKeys{*std::move(keys), source.algorithms});
  return absl::OkStatus();
}

void Verifiers::Check(const v1::AuthMethod& definition,
                      const std::function<void(absl::Status)>& done) {
  const absl::StatusOr<std::shared_ptr<Method>> made = Make(definition);
  const absl::Status valid = made.ok() ? CheckNewAuthConfig((*made)->config) : made.status();
  if (!valid.ok() || !(*made)->has_remote_keys()) return done(valid);
  // Not behind the logins, as the new definition may be the fix for what they wait for.
  if (!pool_.Add({.group = "",
                  .parallel_max = 2,
                  .bytes = definition.ByteSizeLong(),
                  .run = [this, method = *made, done] { done(FetchKeys(*method)); }})) {
    done(TooManyLogins());
  }
}

absl::StatusOr<LoginIdentity> Verifiers::VerifyWithKnownKeys(Method& method,
                                                             const std::string& jwt) const {
  std::shared_ptr<const KnownKeys> known;
  {
    const MutexLock lock(method.mutex);
    known = method.known;
  }
  const auto& config = std::get<JwtConfig>(method.config);
  ASSIGN_OR_RETURN(const std::string payload, known->keys.Verify(jwt, known->algorithms));
  return IdentityOfClaims(config, payload, clock_.Now());
}

absl::StatusOr<LoginIdentity> Verifiers::VerifyWithProvider(Method& method, const std::string& jwt,
                                                            MonotonicTime asked) {
  const MonotonicTime now = clock_.Monotonic();
  if (const auto* const config = std::get_if<KubernetesConfig>(&method.config)) {
    if (now - asked > kLoginWaitMax) return TooManyLogins();
    return ReviewToken(*config, jwt, [this] { return !pool_.is_stopping(); });
  }
  const bool is_due = now.nanos() >= method.refresh_ns;
  absl::StatusOr<LoginIdentity> identity = VerifyWithKnownKeys(method, jwt);
  // Logins that waited for one fetch share its outcome.
  const MonotonicTime known_at = method.fetched.ok() ? method.fetch_began : method.fetch_ended;
  const bool may_be_new =
      absl::IsNotFound(identity.status()) && known_at < asked &&
      method.fetches_paid_until <= now + (kKeyFetchBurst - 1) * kKeyFetchInterval;
  if (is_due || may_be_new) {
    method.fetches_paid_until = std::max(method.fetches_paid_until, now) + kKeyFetchInterval;
    method.fetch_began = now;
    method.fetched = FetchKeys(method);
    method.fetch_ended = clock_.Monotonic();
    method.refresh_ns =
        (method.fetch_ended + (method.fetched.ok() ? kKeysKept : kKeysRetry)).nanos();
    if (!method.fetched.ok()) {
      PHAROS_LOG(kWarn, "agent.server",
                 "Cannot fetch the keys of auth method \"%s\"; known keys stay valid: %s",
                 method.definition.name(), std::string(method.fetched.message()));
    }
    identity = VerifyWithKnownKeys(method, jwt);
  }
  if (!absl::IsNotFound(identity.status())) return identity;
  if (!method.fetched.ok()) return absl::UnavailableError(method.fetched.message());
  return absl::InvalidArgumentError(identity.status().message());
}

void Verifiers::Verify(const State& state, const v1::AuthMethod& definition,
                       const std::string& bearer_token, const Done& done) {
  if (bearer_token.empty() || bearer_token.size() > kBearerTokenBytesMax) {
    return done(absl::InvalidArgumentError(absl::StrFormat(
        "it has %d bytes; expected 1 to %d", bearer_token.size(), kBearerTokenBytesMax)));
  }
  const absl::StatusOr<std::shared_ptr<Method>> found = Find(state, definition);
  if (!found.ok()) return done(absl::InternalError(found.status().message()));
  const std::shared_ptr<Method>& method = *found;
  const MonotonicTime now = clock_.Monotonic();
  const bool is_jwt = std::holds_alternative<JwtConfig>(method->config);
  if (is_jwt && (!method->has_remote_keys() || now.nanos() < method->refresh_ns)) {
    absl::StatusOr<LoginIdentity> identity = VerifyWithKnownKeys(*method, bearer_token);
    if (!absl::IsNotFound(identity.status())) return done(std::move(identity));
    if (!method->has_remote_keys())
      return done(absl::InvalidArgumentError(identity.status().message()));
  }
  const bool added =
      pool_.Add({.group = definition.type() + " " + definition.name(),
                 .parallel_max = is_jwt ? 1 : kReviewsAtOnce,
                 .bytes = bearer_token.size(),
                 .run = [=, this] { done(VerifyWithProvider(*method, bearer_token, now)); }});
  if (!added) done(TooManyLogins());
}

}  // namespace pharos::acl
