#include "cluster/follow/kept_parts.h"

#include <utility>

#include "base/status_macros.h"
#include "cluster/raft/image_file.h"
#include "registry/part_records.h"

namespace pharos::cluster {

std::string EncodeKeptParts(const std::vector<ToldPart>& parts) {
  std::vector<std::string> blocks;
  for (const ToldPart& part : parts) {
    peer::v1::KeptPart kept;
    kept.set_datacenter(part.datacenter);
    kept.set_topic(part.topic);
    kept.set_fresh_unix_ms(part.fresh_unix_ms);
    peer::v1::WatchResponse response;
    *response.mutable_part() = registry::WholePart(*part.snapshot, registry::Topic(part.topic));
    kept.set_response(response.SerializeAsString());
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

peer::v1::PartUpdate AsUpdate(peer::v1::WatchResponse response) {
  peer::v1::PartUpdate update;
  update.set_first(true);
  *update.mutable_records() = std::move(*response.mutable_part());
  update.set_stale(response.stale());
  update.set_age_ms(response.age_ms());
  return update;
}

bool LosesAclRecords(const acl::State& before, const acl::State& now) {
  bool may_revoke = false;
  now.ForEachChanged(before, [&may_revoke](const std::string&, const auto* was, const auto* is) {
    if (was == nullptr || may_revoke) return;
    may_revoke =
        is == nullptr || was->definition.SerializeAsString() != is->definition.SerializeAsString();
  });
  return may_revoke;
}

}  // namespace pharos::cluster
