// The tokens that an agent has for what it does itself: from its configuration, and set by request.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "acl/access_control.h"
#include "base/storage/store_later.h"
#include "config/config.h"

namespace pharos::agent {

// As /v1/agent/token and `consul acl set-agent-token` call them, the older names too.
std::optional<acl::OwnToken> ParseOwnToken(std::string_view kind);

// A token that was set by request applies until the configuration has a new value for it, even if
// that value changes while the agent is stopped.

// At the start: those of the configuration, and in their place those that were set by request.
// With `acl.enable_token_persistence = false`, it removes the stored ones.
void TakeOwnTokens(const Config& config, acl::AccessControl& access);
// At a reload: those that have changed in the files.
void ReloadOwnTokens(const Config& next, acl::AccessControl& access);

// Unless `acl.enable_token_persistence` is false, stores a token that was set by request in
// `acl-tokens.json` of the data directory, which only its owner may read. An empty one is removed
// there. Any thread.
void KeepOwnToken(const Config& config, acl::OwnToken which, const std::string& secret,
                  StoredDone done);

// For a restart: all tokens that were set by request. The next program, which may be another
// version or may not read the stored ones, calls InheritOwnTokens before TakeOwnTokens.
nlohmann::json RequestedOwnTokens();
void InheritOwnTokens(const nlohmann::json& tokens);

}  // namespace pharos::agent
