// Keeps a snapshot restore from replacing the DNSSEC keys that resolvers trust. The snapshot is
// edited before it enters the Raft log, so servers of every version apply the same.
#pragma once

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"
#include "proto/dnssec.pb.h"

namespace pharos::agent {

// Writes `image` with the keys of KeysAfterRestore. If `current` stays, it writes no internal
// entries, and a restore then leaves the present ones. Reads `image` twice. Returns whether it has
// left out keys that differ from `current`. Errors are those of ReadImageFile.
absl::StatusOr<bool> ProtectKeys(const ByteSource& image, const dnssec::v1::Keys& current,
                                 bool is_confirmed, absl::Time now, const ByteSink& edited);

}  // namespace pharos::agent
