#include "agent/acl/own_tokens.h"

#include <nlohmann/json.hpp>
#include <utility>

#include "base/file.h"
#include "base/log.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

using acl::OwnToken;

struct Kind {
  std::string_view name;
  OwnToken token;
};

// The first of a token is the one that it is kept by.
constexpr Kind kKinds[] = {
    {"default", OwnToken::kDefault},
    {"acl_token", OwnToken::kDefault},
    {"agent", OwnToken::kAgent},
    {"acl_agent_token", OwnToken::kAgent},
    {"agent_recovery", OwnToken::kAgentRecovery},
    {"agent_master", OwnToken::kAgentRecovery},
    {"acl_agent_master_token", OwnToken::kAgentRecovery},
    {"replication", OwnToken::kReplication},
    {"acl_replication_token", OwnToken::kReplication},
    {"dns", OwnToken::kDns},
    {"dns_token", OwnToken::kDns},
    {"config_file_service_registration", OwnToken::kConfigFileServiceRegistration},
};

constexpr size_t kTokensOctetsMax = 64 << 10;

std::string PathIn(const std::string& data_dir) { return data_dir + "/acl-tokens.json"; }

}  // namespace

std::optional<OwnToken> ParseOwnToken(std::string_view kind) {
  for (const auto& [name, token] : kKinds) {
    if (name == kind) return token;
  }
  return std::nullopt;
}

acl::AccessOptions MakeAccessOptions(const Config& config) {
  using Down = acl::AccessOptions::Down;
  acl::AccessOptions options;
  options.enabled = config.acl.enabled;
  options.otherwise =
      config.acl.deny ? acl::Authorizer::Otherwise::kDeny : acl::Authorizer::Otherwise::kAllow;
  options.down = config.acl.down == DownPolicy::kDeny    ? Down::kDeny
                 : config.acl.down == DownPolicy::kAllow ? Down::kAllow
                                                         : Down::kAsKnown;
  options.datacenter = config.datacenter;
  options.node_name = config.node_name;
  return options;
}

void TakeOwnTokens(const Config& config, acl::AccessControl& access) {
  const AclConfig& acl = config.acl;
  access.SetOwnToken(OwnToken::kDefault, acl.default_token);
  access.SetOwnToken(OwnToken::kAgent, acl.agent_token);
  access.SetOwnToken(OwnToken::kAgentRecovery, acl.agent_recovery_token);
  access.SetOwnToken(OwnToken::kReplication, acl.replication_token);
  access.SetOwnToken(OwnToken::kDns, acl.dns_token);
  access.SetOwnToken(OwnToken::kConfigFileServiceRegistration, acl.file_registration_token);
  if (!acl.enabled || !acl.keep_tokens || config.data_dir.empty()) return;
  const absl::StatusOr<std::string> text = ReadFile(PathIn(config.data_dir), kTokensOctetsMax);
  if (absl::IsNotFound(text.status())) return;
  const nlohmann::json kept =
      text.ok() ? nlohmann::json::parse(*text, nullptr, false) : nlohmann::json();
  if (!kept.is_object()) {
    PHAROS_LOG(kError, "agent",
               "The tokens in %s cannot be read: those of the configuration are used",
               PathIn(config.data_dir));
    return;
  }
  for (const auto& [name, secret] : kept.items()) {
    const std::optional<OwnToken> token = ParseOwnToken(name);
    if (token && secret.is_string()) access.SetOwnToken(*token, secret.get<std::string>());
  }
}

absl::Status KeepOwnTokens(const acl::AccessControl& access, const std::string& data_dir) {
  if (data_dir.empty()) return absl::OkStatus();
  nlohmann::json kept = nlohmann::json::object();
  std::optional<OwnToken> before;
  for (const auto& [name, token] : kKinds) {
    if (before == token) continue;
    before = token;
    std::string secret = access.own_token_alone(token);
    if (!secret.empty()) kept[std::string(name)] = std::move(secret);
  }
  return ReplaceFile(PathIn(data_dir), kept.dump(1) + "\n");
}

}  // namespace pharos::agent
