#include "cli/client/acl_update.h"

#include "absl/strings/match.h"
#include "absl/time/clock.h"
#include "base/status_macros.h"

namespace pharos::agent {
namespace {

// A secondary datacenter reads a former version until it has copied the primary's, once a second.
constexpr int kUpdateAttemptsMax = 50;
constexpr absl::Duration kUpdatePause = absl::Milliseconds(200);

// Consul refuses the member, and so does a cluster whose upgrade has not reached the leader.
bool LacksCheckAndSet(const absl::Status& refusal) {
  return absl::StrContains(refusal.message(), R"(unknown field "CheckAndSet")") ||
         absl::StrContains(refusal.message(), "Upgrade all servers first");
}

}  // namespace

absl::StatusOr<nlohmann::json> UpdateAclObject(const ApiClient& client, const std::string& path,
                                               const std::function<void(nlohmann::json&)>& edit) {
  for (int attempt = 1;; ++attempt) {
    ASSIGN_OR_RETURN(nlohmann::json object, client.GetJson(path));
    edit(object);
    object["CheckAndSet"] = true;
    absl::StatusOr<nlohmann::json> saved = client.SendJson("PUT", path, object);
    if (LacksCheckAndSet(saved.status())) {
      object.erase("CheckAndSet");
      return client.SendJson("PUT", path, object);
    }
    if (!absl::IsAborted(saved.status()) || attempt == kUpdateAttemptsMax) return saved;
    absl::SleepFor(kUpdatePause);
  }
}

}  // namespace pharos::agent
