#include "cluster/raft/restored_image.h"

#include <algorithm>
#include <optional>

#include "base/status_macros.h"
#include "cluster/raft/image_file.h"
#include "proto/image.pb.h"
#include "registry/serial.h"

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

absl::Status RaiseSerial(const ByteSource& image, const registry::Snapshot& replaced,
                         int64_t now_unix_s, const ByteSink& raised) {
  std::optional<ImageStreamWriter> writer;
  int blocks = 0;
  ImageStreamReader reader([&](std::string_view block) {
    if (!writer) writer.emplace(raised, reader.version());
    // The first block is of the cluster; the catalog's header is the first record of the second.
    catalog::v1::ImageChunk chunk;
    const bool has_header = ++blocks == 2 &&
                            chunk.ParseFromArray(block.data(), static_cast<int>(block.size())) &&
                            chunk.records_size() > 0 && chunk.records(0).has_header();
    if (has_header) {
      Raise(*chunk.mutable_records(0)->mutable_header(), replaced, now_unix_s);
      writer->Add(chunk.SerializeAsString());
    } else {
      writer->Add(block);
    }
    return absl::OkStatus();
  });
  RETURN_IF_ERROR(image([&reader](std::string_view piece) { return reader.Add(piece); }));
  RETURN_IF_ERROR(reader.Finish());
  return writer ? writer->Finish() : absl::DataLossError("the snapshot is empty");
}

}  // namespace pharos::cluster
