// What a server does with its log before it starts: creates, migrates, repairs or recovers it.
#pragma once

#include <memory>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "cluster/raft/storage/data_directory.h"
#include "cluster/raft/storage/log_database.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

struct OpenedLog {
  std::unique_ptr<LogDatabase> database;
  LogState state;
};

// A server that has lost something gets a new Raft ID, so that it has no vote until a leader has
// added it again. If it knows no other server, the result is DataLoss, with the steps to take.
absl::StatusOr<OpenedLog> OpenLog(DataDirectory& directory, const peer::v1::Server& self);

// What is intact of the log, with its data. Writes nothing.
absl::StatusOr<FoundLog> ReadLog(const DataDirectory& directory);

// Adds those steps to DataLoss.
absl::Status ExplainDamage(const std::string& data_dir, const absl::Status& status);

}  // namespace pharos::cluster
