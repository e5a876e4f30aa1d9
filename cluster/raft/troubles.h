// The troubles (base/trouble.h) that keep a server from storing changes.
#pragma once

#include "absl/status/status.h"
#include "absl/strings/cord.h"

namespace pharos::cluster {

inline constexpr char kDiskTakesNothing[] = "Cannot write the Raft log to disk";
// The start of each name that says why a server takes no part in Raft.
inline constexpr char kRunsAsClient[] = "This server is running as a client";

inline constexpr char kDiskFailurePayload[] = "pharos/raft-disk";

// Marks a file error of the log, after which the agent runs as a client and tries again. Other
// errors are left as they are.
inline absl::Status MarkDiskFailure(absl::Status status) {
  if (absl::IsUnavailable(status) || absl::IsResourceExhausted(status)) {
    status.SetPayload(kDiskFailurePayload, {});
  }
  return status;
}

inline bool IsDiskFailure(const absl::Status& status) {
  return status.GetPayload(kDiskFailurePayload).has_value();
}

}  // namespace pharos::cluster
