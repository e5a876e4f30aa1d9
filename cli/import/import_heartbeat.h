// Shows a cluster that an import keeps the copies of agents' nodes up to date (kv/import_faults.h).
//
// The heartbeat is the renewal of a session. So only the leader's clock decides when it has
// stopped, and it neither enters the Raft log nor wakes a blocking query.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "cli/client/api_client.h"

namespace pharos::agent {

// Whether an import of agents' nodes is following into this cluster, which may be Consul or Pharos.
// It needs a management token. After an import is killed or hangs, this stays true for up to 20 s.
absl::StatusOr<bool> IsFollowingAgents(const ApiClient& target);

// For an entry of /v1/session/list.
bool IsImportSession(const nlohmann::json& session);

class ImportHeartbeat {
 public:
  // The key tells the cluster to expect heartbeats; the value is for people. Borrows the client.
  ImportHeartbeat(const ApiClient& cluster, std::string key, std::string value)
      : cluster_(cluster), key_(std::move(key)), value_(std::move(value)) {}
  ~ImportHeartbeat() { End(); }
  ImportHeartbeat(const ImportHeartbeat&) = delete;
  ImportHeartbeat& operator=(const ImportHeartbeat&) = delete;

  // Creates or renews the session, and then writes the key if it has not been written.
  absl::Status Beat();
  // Records whether this import has a session. It is no error if the token may not write the key.
  absl::Status WriteKey();
  // Lets the cluster know at once, if it can be reached.
  void End();

 private:
  absl::Status CreateSession();

  const ApiClient& cluster_;
  const std::string key_, value_;
  std::string session_;
  std::optional<uint64_t> written_flags_;
};

}  // namespace pharos::agent
