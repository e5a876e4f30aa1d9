// Which messages of other servers libraft may be given. It trusts its peers: on the others it
// aborts, reads past a buffer, or frees the entries twice.
// Source: libraft 0.22.1 (recv_*.c, replication.c, configuration.c, and recvCb in legacy.c).
#pragma once

#include <cstdint>

#include "cluster/raft/libraft.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// For a message that MessageFromProto has accepted.
bool IsAcceptable(const struct raft& raft, uint64_t from, const peer::v1::Raft& message);
bool IsAcceptable(const struct raft& raft, uint64_t from, const peer::v1::InstallSnapshot& info);

}  // namespace pharos::cluster
