#include "cli/import/import_heartbeat.h"

#include <algorithm>

#include "absl/strings/match.h"
#include "base/status_macros.h"
#include "cli/client/key_client.h"
#include "cli/import/import_journal.h"
#include "cli/import/import_json.h"
#include "cli/import/source_record.h"
#include "kv/import_faults.h"

namespace pharos::agent {

absl::StatusOr<bool> IsFollowingAgents(const ApiClient& target) {
  ASSIGN_OR_RETURN(const nlohmann::json sessions, ReadList(target, "session/list"));
  return std::any_of(sessions.begin(), sessions.end(), [](const nlohmann::json& session) {
    return TextField(session, "Name").starts_with(kv::kImportsAgentsKey);
  });
}

bool IsImportSession(const nlohmann::json& session) {
  return TextField(session, "Name").starts_with(kImportFolder);
}

absl::Status ImportHeartbeat::Beat() {
  if (!session_.empty()) {
    const absl::Status renewed = cluster_.Put("session/renew/" + session_);
    if (!absl::IsNotFound(renewed)) RETURN_IF_ERROR(renewed);
    if (!renewed.ok()) session_.clear();
  }
  absl::Status status = session_.empty() ? CreateSession() : absl::OkStatus();
  if (status.ok() || absl::IsPermissionDenied(status)) status.Update(WriteKey());
  return status;
}

absl::Status ImportHeartbeat::CreateSession() {
  using nlohmann::json;
  json body = {{"Name", key_}, {"Checks", json::array()}, {"NodeChecks", json::array()}};
  // The default is the agent's own node, which another datacenter does not have.
  if (!cluster_.options().datacenter.empty()) {
    ASSIGN_OR_RETURN(const json raft, cluster_.GetJson("operator/raft/configuration"));
    for (const json& server : FieldOf(raft, "Servers")) {
      if (FieldOf(server, "Leader") == true) body["Node"] = TextField(server, "Node");
    }
  }
  absl::StatusOr<json> created;
  // The first is the default of session_ttl_min. A session ends after twice its TTL.
  for (const char* ttl : {"10s", "30s", "2m", "1h"}) {
    body["TTL"] = ttl;
    created = cluster_.SendJson("PUT", "session/create", body);
    if (!absl::StrContains(created.status().message(), "TTL")) break;
  }
  RETURN_IF_ERROR(created.status());
  session_ = TextField(*created, "ID");
  return absl::OkStatus();
}

absl::Status ImportHeartbeat::WriteKey() {
  const uint64_t flags = session_.empty() ? kv::kWithoutSession : 0;
  if (written_flags_ == flags) return absl::OkStatus();
  QueryPairs query = {{"flags", std::to_string(flags)}};
  // A single import beside one that follows must not hide the end of that one.
  if (session_.empty() && IsFollowingAgents(cluster_).value_or(false))
    query.emplace_back("cas", "0");
  const absl::Status written = ChangeKey(cluster_, "PUT", key_, query, value_).status();
  if (!absl::IsPermissionDenied(written)) RETURN_IF_ERROR(written);
  written_flags_ = flags;
  return absl::OkStatus();
}

void ImportHeartbeat::End() {
  if (session_.empty()) return;
  cluster_.Put("session/destroy/" + std::exchange(session_, "")).IgnoreError();
}

}  // namespace pharos::agent
