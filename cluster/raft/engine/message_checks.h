// Which messages of other servers libraft may be given. It trusts its peers, and aborts or reads
// past a buffer on the others.
#pragma once

#include <cstdint>

#include "cluster/raft/engine/raft_engine.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

bool IsAcceptable(const RaftEngine& engine, uint64_t from, const peer::v1::Raft& message);
bool IsAcceptable(const RaftEngine& engine, uint64_t from, const peer::v1::InstallSnapshot& info);

}  // namespace pharos::cluster
