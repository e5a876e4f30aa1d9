// Two running servers have one Raft ID if the data_dir of one is a copy of the other's. Only one of
// them may take part in Raft (docs/decisions/0051-replacing-what-works.md).
#pragma once

#include <string>

#include "proto/peer.pb.h"

namespace pharos::cluster {

// For servers of one cluster.
bool ShareRaftId(const peer::v1::Server& a, const peer::v1::Server& b);
// True for exactly one of two such servers: the one that started later. The other has been running
// since before then, so it has all that was acknowledged under their ID.
bool YieldsRaftId(const peer::v1::Server& self, const peer::v1::Server& other);
// For operators.
std::string DescribeSharedRaftId(const peer::v1::Server& keeps, const peer::v1::Server& yields);

}  // namespace pharos::cluster
