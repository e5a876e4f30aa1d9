#include "cluster/raft/state/restored_image.h"

#include <algorithm>
#include <optional>

#include "base/status_macros.h"
#include "cluster/raft/state/image_file.h"
#include "proto/image.pb.h"
#include "registry/copies/image_records.h"
#include "registry/snapshot/serial.h"

namespace pharos::cluster {
namespace {

void Raise(catalog::v1::ImageHeader& header, const registry::Snapshot& replaced,
           int64_t now_unix_s) {
  const int64_t changed = header.changed_unix_s();
  const auto saved = static_cast<int64_t>(registry::SerialAt(changed, header.index()));
  // What became of that catalog after the image was made nobody knows. With a change a second, time
  // and index both grew by one.
  const int64_t reached = saved + 2 * std::max<int64_t>(now_unix_s - changed, 0);
  const auto index = static_cast<int64_t>(replaced.index());
  header.set_changed_unix_s(std::max(
      {changed, replaced.changed_unix_s(), now_unix_s + kRestorationMaxS, reached - index}));
}

}  // namespace

absl::Status AdaptImage(const ByteSource& image, const std::string& datacenter,
                        const registry::Snapshot& replaced, int64_t now_unix_s,
                        const ByteSink& adapted) {
  std::optional<ImageStreamWriter> writer;
  const auto raise = [&](catalog::v1::ImageHeader& header) { Raise(header, replaced, now_unix_s); };
  ImageStreamReader reader([&](std::string_view block) -> absl::Status {
    const bool is_info = !writer;  // The first block is a log::v1::ImageInfo.
    if (is_info) writer.emplace(adapted, reader.version());
    if (is_info || block.starts_with(kKeysBlock)) {
      writer->Add(block);
    } else {
      ASSIGN_OR_RETURN(const std::string moved, registry::MoveChunkTo(block, datacenter, raise));
      writer->Add(moved);
    }
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(image([&reader](std::string_view piece) { return reader.Add(piece); }));
  RETURN_IF_ERROR(reader.Finish());
  return writer ? writer->Finish() : absl::DataLossError("the snapshot is empty");
}

}  // namespace pharos::cluster
