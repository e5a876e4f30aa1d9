#include "cluster/follow/kept_parts.h"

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

}  // namespace pharos::cluster
