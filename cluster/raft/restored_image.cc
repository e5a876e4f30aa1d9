#include "cluster/raft/restored_image.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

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

// The first field of a serialized message; empty if it is malformed.
std::string_view FirstFieldOf(std::string_view message) {
  google::protobuf::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(message.data()),
                                               static_cast<int>(message.size()));
  if (!google::protobuf::internal::WireFormatLite::SkipField(&input, input.ReadTag())) return {};
  return message.substr(0, static_cast<size_t>(input.CurrentPosition()));
}

}  // namespace

absl::Status AdaptImage(const ByteSource& image, const std::string& datacenter,
                        const registry::Snapshot& replaced, int64_t now_unix_s,
                        const ByteSink& adapted) {
  std::optional<ImageStreamWriter> writer;
  int blocks = 0;
  ImageStreamReader reader([&](std::string_view block) {
    if (!writer) writer.emplace(adapted, reader.version());
    // The first block is of the cluster; the catalog's header is the first record of the second.
    // The records after it stay serialized, because a node may be very large.
    const std::string_view first = ++blocks == 2 ? FirstFieldOf(block) : "";
    catalog::v1::ImageChunk chunk;
    const bool has_header = !first.empty() &&
                            chunk.ParseFromArray(first.data(), static_cast<int>(first.size())) &&
                            chunk.records_size() > 0 && chunk.records(0).has_header();
    if (has_header) {
      catalog::v1::ImageHeader& header = *chunk.mutable_records(0)->mutable_header();
      header.set_datacenter(datacenter);
      Raise(header, replaced, now_unix_s);
      writer->Add(chunk.SerializeAsString().append(block.substr(first.size())));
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
