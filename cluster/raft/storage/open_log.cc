#include "cluster/raft/storage/open_log.h"

#include <algorithm>
#include <string>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/cause_code.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/shell_word.h"
#include "cluster/raft/storage/log_segment.h"
#include "cluster/raft/storage/recover.h"

namespace pharos::cluster {
namespace {

absl::Status ReplaceLog(DataDirectory& directory, LogState state) {
  return directory.ReplaceLog(
      [&](const std::string& path) { return LogDatabase::Create(path, std::move(state)); });
}

bool KnowsOtherServers(const DataDirectory& directory, const peer::v1::Server& self) {
  return std::ranges::any_of(directory.LoadPeers(), [&](const peer::v1::Server& peer) {
    return peer.raft_id() != self.raft_id() && peer.node_id() != self.node_id();
  });
}

absl::Status Recover(DataDirectory& directory, const peer::v1::Server& self,
                     const FoundLog& found) {
  absl::StatusOr<LogState> recovered =
      RecoverLog(found.state, self, directory.cluster_id(), directory.path());
  RETURN_IF_ERROR(ExplainDamage(directory.data_dir(), recovered.status()));
  if (!found.is_complete) {
    PHAROS_LOG(kError, "agent.raft", "Changes after index %d are lost: %s", found.state.last_index,
               found.damage);
  }
  RETURN_IF_ERROR(ReplaceLog(directory, *std::move(recovered)));
  PHAROS_LOG(kWarn, "agent.server",
             "Recovered the cluster with this server as its only member: cluster_id=%s",
             directory.cluster_id());
  return directory.ClearPending();
}

// With what is intact, the server answers DNS at once, and the leader has less to send.
absl::Status Rejoin(DataDirectory& directory, FoundLog found) {
  LogState& state = found.state;
  state.vote.voted_for = 0;
  if (state.snapshot != nullptr && state.snapshot->configuration.empty()) state = {};
  PHAROS_LOG(kError, "agent.raft",
             "The Raft log is damaged: %s. This server keeps it up to last_log_index=%d, rejoins "
             "as a new member "
             "and fetches the rest from the leader. The damaged files are kept in %s. Check this "
             "machine's disk. "
             "If no leader appears, see \"Lost quorum\" in docs/guides/recovery.md",
             found.damage, state.last_index, directory.old_log_path());
  RETURN_IF_ERROR(directory.RenewRaftId());
  return ReplaceLog(directory, std::move(state));
}

absl::Status RefuseToStart(const DataDirectory& directory, const FoundLog& found) {
  std::string damage = found.damage;
  // The first two entries are the configuration and the cluster's ID.
  const bool can_recover = found.state.last_index > 2;
  if (can_recover) {
    absl::StrAppendFormat(
        &damage,
        ". To continue with the changes up to index %d and lose later ones, stop the "
        "agent and run `pharos operator raft recover -data-dir %s -yes`",
        found.state.last_index, ShellPath(directory.data_dir()));
  }
  return WithCauseCode(ExplainDamage(directory.data_dir(), absl::DataLossError(damage)),
                       can_recover ? cause_code::kNeedsRecovery : "");
}

// Writes a new log from the one that cannot be used as it is.
absl::Status Rewrite(DataDirectory& directory, const peer::v1::Server& self, FoundLog found) {
  if (directory.is_recovering()) return Recover(directory, self, found);
  if (!found.is_complete) {
    return KnowsOtherServers(directory, self) ? Rejoin(directory, std::move(found))
                                              : RefuseToStart(directory, found);
  }
  if (!found.damage.empty()) {
    PHAROS_LOG(
        kWarn, "agent.raft",
        "Repairing the Raft log; nothing is lost: %s. The damaged files are kept in %s. Check "
        "this machine's disk",
        found.damage, directory.old_log_path());
  } else if (found.state.last_index > 0) {
    PHAROS_LOG(kInfo, "agent.raft", "Migrating the Raft log. The former files are kept in %s",
               directory.old_log_path());
  }
  return ReplaceLog(directory, std::move(found.state));
}

// The database is null if the log is damaged; then `damage` says how.
absl::StatusOr<OpenedLog> OpenIfIntact(const DataDirectory& directory, std::string& damage) {
  auto database = std::make_unique<LogDatabase>(directory.log_path());
  ASSIGN_OR_RETURN(FoundLog found, database->Load(LogDatabase::Data::kLeaveOnDisk));
  damage = found.damage;
  if (!damage.empty()) return OpenedLog();
  return OpenedLog{std::move(database), std::move(found.state)};
}

}  // namespace

absl::StatusOr<OpenedLog> OpenLog(DataDirectory& directory, const peer::v1::Server& self) {
  std::string damage;
  if (directory.is_discarding()) {
    RETURN_IF_ERROR(directory.RenewRaftId());
    RETURN_IF_ERROR(ReplaceLog(directory, {}));
    RETURN_IF_ERROR(directory.ClearPending());
  } else {
    if (directory.has_database() && !directory.is_recovering()) {
      ASSIGN_OR_RETURN(OpenedLog opened, OpenIfIntact(directory, damage));
      if (opened.database != nullptr) return opened;
    }
    ASSIGN_OR_RETURN(FoundLog found, ReadLog(directory));
    if (found.damage.empty()) found.damage = damage;
    RETURN_IF_ERROR(Rewrite(directory, self, std::move(found)));
  }
  ASSIGN_OR_RETURN(OpenedLog opened, OpenIfIntact(directory, damage));
  if (opened.database != nullptr) return opened;
  return absl::UnavailableError("the disk does not keep what is written to it: " + damage);
}

absl::StatusOr<FoundLog> ReadLog(const DataDirectory& directory) {
  if (!directory.has_database())
    return ReadSegments(directory.log_path(), directory.reached_index());
  return LogDatabase(directory.log_path()).Load(LogDatabase::Data::kLoad);
}

absl::Status ExplainDamage(const std::string& data_dir, const absl::Status& status) {
  if (!absl::IsDataLoss(status)) return status;
  return absl::DataLossError(absl::StrFormat(
      "the Raft log is damaged: %s. %s", std::string(status.message()), HowToStartOver(data_dir)));
}

}  // namespace pharos::cluster
