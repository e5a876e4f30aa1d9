#include "cluster/follow/kept_parts.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "base/status_macros.h"
#include "cluster/raft/image_file.h"

namespace pharos::cluster {

std::string EncodeKeptParts(const std::vector<ToldPart>& parts) {
  std::vector<std::string> blocks;
  for (const ToldPart& part : parts) {
    peer::v1::KeptPart kept;
    kept.set_datacenter(part.datacenter);
    kept.set_topic(part.topic);
    kept.set_fresh_unix_ms(part.fresh_unix_ms);
    kept.set_response(*part.response);
    blocks.push_back(kept.SerializeAsString());
  }
  return MakeImageFile(blocks);
}

absl::StatusOr<std::vector<peer::v1::KeptPart>> DecodeKeptParts(Octets file) {
  std::vector<peer::v1::KeptPart> parts;
  RETURN_IF_ERROR(ReadImageFile(file, [&parts](std::string_view block) {
    if (!parts.emplace_back().ParseFromArray(block.data(), static_cast<int>(block.size()))) {
      return absl::DataLossError("a cached catalog entry cannot be read");
    }
    return absl::OkStatus();
  }));
  return parts;
}

bool MayRevoke(const std::string& before, const peer::v1::WatchResponse& now) {
  peer::v1::WatchResponse earlier;
  if (!earlier.ParseFromString(before)) return true;
  absl::flat_hash_set<std::string> records;
  for (const auto& record : now.part().records()) records.insert(record.SerializeAsString());
  const auto& had = earlier.part().records();
  return std::any_of(had.begin(), had.end(), [&records](const auto& record) {
    // That record carries the index of the whole state.
    return !record.acl().has_bootstrap_index() && !records.contains(record.SerializeAsString());
  });
}

}  // namespace pharos::cluster
