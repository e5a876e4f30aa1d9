// Recovery from the permanent loss of a majority of the servers.
#pragma once

#include <functional>
#include <string>

#include "absl/status/status.h"
#include "cluster/raft/data_directory.h"
#include "cluster/raft/raft_disk.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Replaces the log with a snapshot of all that it has, committed or not, in which `self` is the
// only member and the cluster has the new ID. It may be repeated after a crash. No engine may have
// used `disk`, which is closed when `done` is called.
void RecoverLog(RaftDisk& disk, const peer::v1::Server& self, const std::string& cluster_id,
                std::function<void(absl::Status)> done);

// The same for the log in a directory that is_recovering(). Waits until it is done.
absl::Status FinishRecovery(DataDirectory& directory, const peer::v1::Server& self);

}  // namespace pharos::cluster
