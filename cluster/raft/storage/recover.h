// Recovery from the permanent loss of a majority of the servers.
#pragma once

#include <string>

#include "absl/status/statusor.h"
#include "cluster/raft/engine/raft_disk.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// A log that is only a snapshot of all that `stored` has, committed or not. In it, `self` is the
// only member and the cluster has the new ID. The image is made in `directory` (Blob::Temporary).
absl::StatusOr<LogState> RecoverLog(const LogState& stored, const peer::v1::Server& self,
                                    const std::string& cluster_id, const std::string& directory);

}  // namespace pharos::cluster
