// Updates an ACL object without undoing what someone else changes at the same time.
#pragma once

#include <functional>
#include <nlohmann/json.hpp>
#include <string>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"

namespace pharos::agent {

// Reads the object at `path`, lets `edit` change it, and writes it back unless it has changed since
// the read. If it has, starts again, so `edit` may be called several times. Returns the saved
// object. Aborted if the conflicts last. A server that cannot check for them gets a plain update.
absl::StatusOr<nlohmann::json> UpdateAclObject(const ApiClient& client, const std::string& path,
                                               const std::function<void(nlohmann::json&)>& edit);

}  // namespace pharos::agent
