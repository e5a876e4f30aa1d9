// The tokens that an agent has for what it does itself: from its configuration, and set by request.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "agent/config/config.h"
#include "registry/acl/access_control.h"

namespace pharos::agent {

// As /v1/agent/token and `consul acl set-agent-token` call them, the older names too.
std::optional<acl::OwnToken> ParseOwnToken(std::string_view kind);

acl::AccessOptions MakeAccessOptions(const Config& config);

// Takes those of the configuration, and in their place those that were kept.
void TakeOwnTokens(const Config& config, acl::AccessControl& access);

// Keeps all that are set now in `acl-tokens.json` of the data directory, which its owner alone may
// read.
absl::Status KeepOwnTokens(const acl::AccessControl& access, const std::string& data_dir);

}  // namespace pharos::agent
