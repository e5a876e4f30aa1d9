// Parts of catalogs as they are stored on disk: blocks of an image file
// (cluster/raft/state/image_file.h), and records of the changes after it. Pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/octets.h"
#include "proto/peer.pb.h"
#include "registry/copies/part_records.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// A part in a borrowed snapshot, and when it was last known to be current.
struct ToldPart {
  std::string datacenter, topic;
  int64_t fresh_unix_ms = 0;
  const registry::Snapshot* snapshot = nullptr;  // Null: the part was evicted.
  bool is_current = false;                       // Later records of changes then date it too.
  // The records that differ from the stored part. Unset: all are to be stored.
  std::optional<std::set<registry::PartKey>> changed{};
};

// Unless it `is_final`, changes may follow, so it gets a version that their readers alone accept.
std::string EncodeKeptParts(const std::vector<ToldPart>& parts, bool is_final = true);
// A record of changes that belongs to the image with that checksum.
std::string EncodeKeptChanges(uint32_t image_crc, int64_t now_unix_ms,
                              const std::vector<ToldPart>& parts);

// The updates that rebuild the parts, in order. Each has the date of its part's last update.
// Records of changes are used up to the first that does not belong to the image. DataLoss if
// `image` is damaged.
absl::StatusOr<std::vector<peer::v1::KeptPart>> DecodeKeptParts(
    Octets image, const std::vector<std::string>& changes = {});
// Parses one of them; all at once would take several times the memory. Nothing if it is invalid.
std::optional<peer::v1::PartUpdate> UpdateOf(const peer::v1::KeptPart& kept);

// A whole part as one update.
peer::v1::PartUpdate AsUpdate(peer::v1::WatchResponse response);

}  // namespace pharos::cluster
