#include "agent/tokens/own_tokens.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "base/files/read_error.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/storage/data_file.h"
#include "base/storage/disk_writer.h"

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
// The member of the file that has each token's RequestedToken::configured. Consul and 0.6.0 skip
// it.
constexpr char kConfiguredDigests[] = "configured_sha256";

DataFile TokensFile(const Config& config) {
  const auto is_valid = [](std::string_view text) {
    return nlohmann::json::parse(text, nullptr, false).is_object();
  };
  return {config.data_dir,
          "acl-tokens.json",
          {.bytes_max = kTokensOctetsMax, .is_valid = is_valid, .editable = true}};
}

using Tokens = std::map<OwnToken, std::string>;

// A token that was set by request. It applies until the configuration has a new value for it.
struct RequestedToken {
  std::string secret;
  std::string configured;  // ConfiguredDigest of the configuration's value when it was last seen.
  bool operator==(const RequestedToken&) const = default;
};
using RequestedTokens = std::map<OwnToken, RequestedToken>;

// The file is read only at the start. Requests and reloads come on several threads.
struct OwnTokenState {
  Mutex mutex;
  Tokens configured ABSL_GUARDED_BY(mutex);
  RequestedTokens requested ABSL_GUARDED_BY(mutex);
  absl::Status unreadable ABSL_GUARDED_BY(mutex);  // The file may hold other tokens.
};

OwnTokenState& SharedTokenState() {
  static OwnTokenState* const state = new OwnTokenState;
  return *state;
}

std::string ConfiguredDigest(const std::string& secret) {
  return secret.empty() ? "" : absl::BytesToHexString(acl::DigestOf(secret));
}

std::string NameOf(OwnToken token) {
  return std::string(std::ranges::find(kKinds, token, &Kind::token)->name);
}

Tokens TokensOf(const AclConfig& acl) {
  return {{OwnToken::kDefault, acl.default_token},
          {OwnToken::kAgent, acl.agent_token},
          {OwnToken::kAgentRecovery, acl.agent_recovery_token},
          {OwnToken::kReplication, acl.replication_token},
          {OwnToken::kDns, acl.dns_token},
          {OwnToken::kConfigFileServiceRegistration, acl.file_registration_token}};
}

RequestedTokens ParseStoredTokens(const Config& config, const absl::StatusOr<std::string>& text) {
  if (absl::IsNotFound(text.status())) return {};
  const nlohmann::json kept =
      text.ok() ? nlohmann::json::parse(*text, nullptr, false) : nlohmann::json();
  if (!kept.is_object()) {
    PHAROS_LOG(kError, "agent",
               "Cannot read the tokens in %s; using the tokens from the configuration",
               TokensFile(config).path());
    return {};
  }
  const nlohmann::json digests = kept.value(kConfiguredDigests, nlohmann::json());
  RequestedTokens stored;
  for (const auto& [name, value] : kept.items()) {
    const std::optional<OwnToken> token = ParseOwnToken(name);
    const std::string secret = value.is_string() ? value.get<std::string>() : "";
    if (!token || secret.empty()) continue;
    const std::string configured = TokensOf(config.acl).at(*token);
    if (digests.contains(name) && digests[name].is_string()) {
      stored[*token] = {secret, digests[name].get<std::string>()};
    } else if (config.acl.states_keep_tokens && secret != configured) {
      // Consul or 0.6.0 wrote it, and they use it only if the key is stated. Early versions also
      // stored the configuration's tokens.
      stored[*token] = {secret, ConfiguredDigest(configured)};
    }
  }
  return stored;
}

std::string FormatStoredTokens(const RequestedTokens& tokens) {
  nlohmann::json kept = nlohmann::json::object();
  for (const auto& [token, requested] : tokens) {
    kept[NameOf(token)] = requested.secret;
    kept[kConfiguredDigests][NameOf(token)] = requested.configured;
  }
  return kept.dump(1) + "\n";
}

void StoreTokens(const Config& config, const OwnTokenState& state, StoredDone done)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.mutex) {
  if (!config.acl.keep_tokens || !state.unreadable.ok()) return done(state.unreadable);
  StoreLater(TokensFile(config), FormatStoredTokens(state.requested), FaultKind::kChangesNotStored,
             std::move(done));
}

// Takes the configuration's tokens. A new value replaces a requested token; a removed one does not.
void TakeConfiguredTokens(const Config& config, OwnTokenState& state, acl::AccessControl& access)
    ABSL_EXCLUSIVE_LOCKS_REQUIRED(state.mutex) {
  for (const auto& [token, secret] : TokensOf(config.acl)) {
    if (const auto [before, is_first] = state.configured.try_emplace(token, secret);
        !is_first && std::exchange(before->second, secret) == secret) {
      continue;
    }
    const std::string digest = ConfiguredDigest(secret);
    const auto requested = state.requested.find(token);
    if (requested != state.requested.end() &&
        (secret.empty() || requested->second.configured == digest)) {
      requested->second.configured = digest;
      access.SetOwnToken(token, requested->second.secret);
    } else {
      state.requested.erase(token);
      access.SetOwnToken(token, secret);
    }
  }
}

}  // namespace

std::optional<OwnToken> ParseOwnToken(std::string_view kind) {
  for (const auto& [name, token] : kKinds) {
    if (name == kind) return token;
  }
  return std::nullopt;
}

void TakeOwnTokens(const Config& config, acl::AccessControl& access) {
  OwnTokenState& state = SharedTokenState();
  const MutexLock lock(state.mutex);
  const DataFile file = TokensFile(config);
  absl::StatusOr<std::string> text = file.Read();
  if (!config.acl.keep_tokens && !absl::IsNotFound(text.status())) {
    DiskWriter::Shared().Write({.path = file.path(), .run = [file] { return file.Remove(); }});
    text = absl::NotFoundError("acl.enable_token_persistence is false");
  }
  state.unreadable =
      IsUnreadable(text.status())
          ? absl::UnavailableError(absl::StrCat(text.status().message(),
                                                ". Restart the agent once the disk can be read"))
          : absl::OkStatus();
  ReportFault(FaultKind::kTokensUnread, state.unreadable);
  state.requested.merge(ParseStoredTokens(config, text));  // The inherited ones are newer.
  state.configured.clear();
  TakeConfiguredTokens(config, state, access);
  if (FormatStoredTokens(state.requested) != text.value_or(FormatStoredTokens({})))
    StoreTokens(config, state, [](const absl::Status&) {});
}

void ReloadOwnTokens(const Config& next, acl::AccessControl& access) {
  OwnTokenState& state = SharedTokenState();
  const MutexLock lock(state.mutex);
  const RequestedTokens before = state.requested;
  TakeConfiguredTokens(next, state, access);
  if (state.requested != before) StoreTokens(next, state, [](const absl::Status&) {});
}

void KeepOwnToken(const Config& config, OwnToken which, const std::string& secret,
                  StoredDone done) {
  OwnTokenState& state = SharedTokenState();
  const MutexLock lock(state.mutex);
  state.requested[which] = {secret, ConfiguredDigest(state.configured[which])};
  if (secret.empty()) state.requested.erase(which);
  StoreTokens(config, state, std::move(done));
}

nlohmann::json RequestedOwnTokens() {
  nlohmann::json tokens = nlohmann::json::object();
  OwnTokenState& state = SharedTokenState();
  const MutexLock lock(state.mutex);
  for (const auto& [token, requested] : state.requested) {
    tokens[NameOf(token)] = {{"secret", requested.secret}, {"configured", state.configured[token]}};
  }
  return tokens;
}

void InheritOwnTokens(const nlohmann::json& tokens) {
  OwnTokenState& state = SharedTokenState();
  const MutexLock lock(state.mutex);
  for (const auto& [name, given] : tokens.items()) {
    if (const std::optional<OwnToken> token = ParseOwnToken(name)) {
      state.requested[*token] = {given.value("secret", ""),
                                 ConfiguredDigest(given.value("configured", ""))};
    }
  }
}

}  // namespace pharos::agent
