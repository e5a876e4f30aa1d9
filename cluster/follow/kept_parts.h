// Parts of catalogs as they are kept on disk: blocks of an image file (cluster/raft/image_file.h),
// so that damage is noticed. Pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/octets.h"
#include "proto/peer.pb.h"
#include "registry/snapshot.h"

namespace pharos::cluster {

// A part in a borrowed snapshot, and when it was last known to be current.
struct ToldPart {
  std::string datacenter, topic;
  int64_t fresh_unix_ms = 0;
  const registry::Snapshot* snapshot = nullptr;
};

std::string EncodeKeptParts(const std::vector<ToldPart>& parts);
// DataLoss for what is no such file or a damaged one.
absl::StatusOr<std::vector<peer::v1::KeptPart>> DecodeKeptParts(Octets file);

// A whole part as one update.
peer::v1::PartUpdate AsUpdate(peer::v1::WatchResponse response);

// Whether a record of `before` is missing or changed in `now`.
bool LosesAclRecords(const acl::State& before, const acl::State& now);

}  // namespace pharos::cluster
