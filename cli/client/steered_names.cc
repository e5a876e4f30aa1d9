#include "cli/client/steered_names.h"

#include <nlohmann/json.hpp>

#include "base/status_macros.h"

namespace pharos::agent {

absl::StatusOr<SteeredNames> ReadSteeredNames(const ApiClient& client) {
  SteeredNames steered;
  for (const char* const path : {"config/service-resolver", "config/service-splitter"}) {
    ASSIGN_OR_RETURN(const ApiReply reply, client.Get(path, {{"stale", ""}}));
    const nlohmann::json entries = nlohmann::json::parse(reply.body, nullptr, false);
    if (!entries.is_array()) return absl::DataLossError("the response is not a list");
    steered.is_complete = steered.is_complete && !reply.is_filtered();
    for (const nlohmann::json& entry : entries) {
      for (const char* const field : {"DefaultSubset", "Failover", "Redirect", "Splits"}) {
        if (entry.contains(field)) steered.names.insert(entry.value("Name", ""));
      }
    }
  }
  return steered;
}

}  // namespace pharos::agent
