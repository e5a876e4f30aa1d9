#include "agent/expiry/credentials.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_split.h"
#include "acl/login/auth_config.h"
#include "base/files/file.h"
#include "net/tls/tls_context.h"

namespace pharos::agent {
namespace {

constexpr size_t kPemFileBytesMax = size_t{4} << 20;
constexpr absl::Duration kNoticeMax = absl::Hours(30 * 24);

absl::Time ExpiryOfJwt(const std::string& jwt) {
  const std::vector<std::string> parts = absl::StrSplit(jwt, '.');
  std::string payload;
  if (parts.size() != 3 || !absl::WebSafeBase64Unescape(parts[1], &payload))
    return absl::InfiniteFuture();
  const nlohmann::json claims = nlohmann::json::parse(payload, nullptr, false);
  const auto expiry = claims.find("exp");
  if (expiry == claims.end() || !expiry->is_number()) return absl::InfiniteFuture();
  return absl::UnixEpoch() + absl::Seconds(expiry->get<double>());
}

}  // namespace

std::vector<PortTls> TlsInUse(const Config& config) {
  std::vector<PortTls> ports;
  const ClusterConfig& cluster = config.cluster;
  ports.push_back(
      {"tls.internal_rpc.", cluster.tls, cluster.verify_incoming || cluster.verify_outgoing});
  if (config.ports.https > 0)
    ports.push_back({"tls.https.", config.tls, config.http.verify_incoming});
  if (config.ports.grpc_tls > 0)
    ports.push_back({"tls.grpc.", config.grpc.tls, config.grpc.verify_incoming});
  if (config.ports.HasEncryptedDns())
    ports.push_back({"tls.dns.", config.dns.tls, config.dns.verify_incoming});
  return ports;
}

std::vector<Credential> ReadCertificateFiles(const std::vector<PortTls>& ports, absl::Time now) {
  std::vector<Credential> all;
  const auto add = [&all](Credential::Kind kind, std::string key, const std::string& file,
                          const std::optional<Validity>& validity, bool is_renewed) {
    const bool is_known = std::ranges::any_of(
        all, [&](const Credential& other) { return other.kind == kind && other.file == file; });
    if (!validity || is_known) return;
    all.push_back({kind, std::move(key), file, *validity,
                   is_renewed ? absl::ZeroDuration() : NoticeFor(*validity)});
  };
  for (const auto& [prefix, files, verifies_peers] : ports) {
    const std::string chain =
        files.has_certificate() ? ReadFile(files.cert_file, kPemFileBytesMax).value_or("") : "";
    // The renewal of an issued certificate reports its own failures.
    add(Credential::Kind::kCertificate, files.issued ? "auto_encrypt" : prefix + "cert_file",
        files.cert_file, ValidityOfChain(chain, now), files.issued);
    if (!verifies_peers) continue;
    std::string authorities;
    for (const std::string& path : AuthorityFilesOf(files)) {
      absl::StrAppend(&authorities, ReadFile(path, kPemFileBytesMax).value_or(""), "\n");
    }
    const bool is_file = !files.ca_file.empty();
    add(Credential::Kind::kAuthority, prefix + (is_file ? "ca_file" : "ca_path"),
        is_file ? files.ca_file : files.ca_path, ValidityOfAuthorities(authorities, chain, now),
        false);
  }
  return all;
}

std::vector<Credential> ReviewerTokensOf(const acl::State& state) {
  std::vector<Credential> all;
  for (const acl::AuthMethodRecord* method : state.AuthMethods()) {
    if (method->definition.type() != "kubernetes") continue;
    const absl::StatusOr<acl::AuthConfig> config = acl::ParseAuthConfig(method->definition);
    if (!config.ok()) continue;
    const absl::Time end = ExpiryOfJwt(std::get<acl::KubernetesConfig>(*config).bearer_token);
    if (end == absl::InfiniteFuture()) continue;
    // Nothing renews it, however short its life is.
    all.push_back({Credential::Kind::kReviewerToken,
                   method->definition.name(),
                   "",
                   {.end = end},
                   kNoticeMax});
  }
  return all;
}

absl::Duration NoticeFor(const Validity& validity) {
  return std::min(kNoticeMax, (validity.end - validity.begin) / 4);
}

ExpiryVerdict JudgeExpiry(const Credential& credential, absl::Time now) {
  const auto date = [](absl::Time time) {
    return absl::FormatTime("%Y-%m-%d %H:%M UTC", time, absl::UTCTimeZone());
  };
  const auto [begin, end] = credential.validity;
  if (now >= end) return {false, "expired on " + date(end)};
  if (now < begin) return {false, "is not valid before " + date(begin)};
  if (end - now < credential.notice) return {true, "expires on " + date(end)};
  return {};
}

}  // namespace pharos::agent
