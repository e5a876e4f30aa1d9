// libraft's messages as those of proto/peer.proto, and back. The data of entries and snapshots is
// the engine's to add.
#pragma once

#include <cstdint>
#include <vector>

#include "cluster/raft/engine/libraft.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// AppendEntries has no entries yet.
peer::v1::Raft MessageToProto(const raft_message& message);

// For a message that IsAcceptable. The result points into `entries`, and those into `message`.
raft_message MessageFromProto(const peer::v1::Raft& message, uint64_t from,
                              std::vector<raft_entry>& entries);

// libraft frees the `batch` of entries that it does not keep, and passes the others back to be
// stored. It never frees or keeps the data that `bytes` refers to.
raft_entry BorrowEntry(uint64_t term, int type, std::string_view bytes, bool is_first);

// The caller owns the result, or passes it to libraft. `bytes` is a valid configuration.
raft_configuration ToLibraftConfiguration(std::string_view bytes);

}  // namespace pharos::cluster
