#include "cli/chart/secrets.h"

#include <array>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "absl/strings/str_format.h"
#include "base/octets.h"
#include "base/random.h"
#include "base/status_macros.h"
#include "net/tls/certificate_authority.h"
#include "net/tls/certificate_info.h"

namespace pharos::agent::chart {
namespace {

constexpr int kCertificateDays = 3650;

absl::Status AddCertificate(SecretData& root, const std::string& kind,
                            std::vector<std::string> more_names) {
  const bool exists = root.contains(kind + ".pem") && root.contains(kind + "-key.pem");
  // The operator may have replaced the CA.
  if (exists && (LeadsTo(root[kind + ".pem"], root["ca.pem"]) || !root.contains("ca-key.pem")))
    return absl::OkStatus();
  const std::string name = kind + "." + root["zone"];
  more_names.insert(more_names.begin(), {name, "localhost"});
  const absl::StatusOr<CertificateAndKey> made =
      CreateCertificate({root["ca.pem"], root["ca-key.pem"]}, {.common_name = name,
                                                               .days = kCertificateDays,
                                                               .dns_names = std::move(more_names),
                                                               .ip_addresses = {"127.0.0.1"}});
  if (!made.ok()) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "cannot sign %s.pem with ca.pem and ca-key.pem: %s", kind, made.status().message()));
  }
  root[kind + ".pem"] = made->certificate;
  root[kind + "-key.pem"] = made->key;
  return absl::OkStatus();
}

SecretData AgentSecret(const SecretData& root, const SecretOptions& options, bool is_server) {
  nlohmann::json config = {
      {"encrypt", root.at("gossip-key")},
      {"acl",
       {{"enabled", true},
        {"default_policy", options.default_policy},
        {"tokens", {{"agent", root.at("agent-token")}, {"dns", root.at("dns-token")}}}}},
      {"tls",
       {{"defaults",
         {{"ca_file", "/tls/ca.pem"},
          {"cert_file", "/tls/cert.pem"},
          {"key_file", "/tls/key.pem"}}},
        {"internal_rpc",
         {{"verify_incoming", true},
          {"verify_outgoing", true},
          {"verify_server_hostname", true}}}}}};
  if (is_server) {
    config["acl"]["tokens"]["initial_management"] = root.at("management-token");
    config["ports"]["https"] = 8501;
  }
  const std::string kind = is_server ? "server" : "client";
  return {{"secure.json", config.dump(2)},
          {"ca.pem", root.at("ca.pem")},
          {"cert.pem", root.at(kind + ".pem")},
          {"key.pem", root.at(kind + "-key.pem")}};
}

}  // namespace

absl::StatusOr<SecretData> CompleteRoot(SecretData root, const Release& release,
                                        const SecretOptions& options) {
  std::erase_if(root, [](const auto& entry) { return entry.second.empty(); });
  root.try_emplace("zone", options.zone);
  if (root["zone"] != options.zone) {
    return absl::FailedPreconditionError(absl::StrFormat(
        "datacenter and domain are %s; expected %s, with which the release was first installed",
        options.zone, root["zone"]));
  }
  std::array<uint8_t, 32> key;
  SecureRandom(key);
  root.try_emplace("gossip-key", absl::Base64Escape(std::string(AsText(key))));
  root.try_emplace("management-token", NewUuid());
  std::vector<std::string> tokens = {"agent", "dns", "sync"};
  if (options.has_metrics) tokens.emplace_back("metrics");
  for (const std::string& token : tokens) {
    root.try_emplace(token + "-token", NewUuid());
    root.try_emplace(token + "-accessor", NewUuid());
  }
  if (!root.contains("ca.pem")) {
    ASSIGN_OR_RETURN(
        const CertificateAndKey authority,
        CreateAuthority({.common_name = "Pharos CA", .days = kCertificateDays, .domains = {}}));
    root["ca.pem"] = authority.certificate;
    root["ca-key.pem"] = authority.key;
  }
  RETURN_IF_ERROR(AddCertificate(
      root, "server", {release.NameOf("api") + "." + release.kubernetes_namespace + ".svc"}));
  RETURN_IF_ERROR(AddCertificate(root, "client", {}));
  return root;
}

std::map<std::string, SecretData> DeriveSecrets(const SecretData& root,
                                                const SecretOptions& options) {
  std::map<std::string, SecretData> secrets = {
      {"server", AgentSecret(root, options, /*is_server=*/true)},
      {"agent", AgentSecret(root, options, /*is_server=*/false)},
      {"sync", {{"token", root.at("sync-token")}, {"ca.pem", root.at("ca.pem")}}}};
  if (options.has_metrics) secrets["metrics"] = {{"token", root.at("metrics-token")}};
  return secrets;
}

}  // namespace pharos::agent::chart
