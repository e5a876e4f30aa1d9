#include "registry/copies/image_records.h"

#include <google/protobuf/arena.h>
#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <cstdint>
#include <string>

#include "base/status_macros.h"

namespace pharos::registry {
namespace {

absl::Status UnreadableChunk() {
  return absl::DataLossError("a chunk of the snapshot cannot be read");
}

struct WireField {
  int number = 0;
  std::string_view whole;  // With its tag.
  std::string_view value;  // Of a field with a length.
  bool has_length = false;
};

// Removes the first field from a serialized message. False if it is malformed.
bool TakeWireField(std::string_view& message, WireField& field) {
  using Wire = google::protobuf::internal::WireFormatLite;
  google::protobuf::io::CodedInputStream input(reinterpret_cast<const uint8_t*>(message.data()),
                                               static_cast<int>(message.size()));
  const uint32_t tag = input.ReadTag();
  field.number = Wire::GetTagFieldNumber(tag);
  field.has_length = Wire::GetTagWireType(tag) == Wire::WIRETYPE_LENGTH_DELIMITED;
  int length = 0;
  const bool is_read = field.has_length ? input.ReadVarintSizeAsInt(&length) && input.Skip(length)
                                        : Wire::SkipField(&input, tag);
  if (field.number == 0 || !is_read) return false;
  field.whole = message.substr(0, static_cast<size_t>(input.CurrentPosition()));
  field.value = field.whole.substr(field.whole.size() - static_cast<size_t>(length));
  message.remove_prefix(field.whole.size());
  return true;
}

// The tag and the length of a field whose value has that many bytes.
std::string WireFieldStart(int number, size_t bytes) {
  using Wire = google::protobuf::internal::WireFormatLite;
  using Output = google::protobuf::io::CodedOutputStream;
  uint8_t start[15];
  uint8_t* end = Wire::WriteTagToArray(number, Wire::WIRETYPE_LENGTH_DELIMITED, start);
  end = Output::WriteVarint64ToArray(bytes, end);
  return {start, end};
}

absl::Status ForEachNodePiece(std::string_view node, const RecordTaker& take) {
  using catalog::v1::ImageNode;
  const auto is_listed = [](const WireField& field) {
    return field.number == ImageNode::kServicesFieldNumber ||
           field.number == ImageNode::kChecksFieldNumber;
  };
  std::string head;
  WireField field;
  for (std::string_view rest = node; !rest.empty();) {
    if (!TakeWireField(rest, field)) return UnreadableChunk();
    if (!is_listed(field)) head += field.whole;
  }
  while (!node.empty()) {
    std::string piece = head;
    while (piece.size() < head.size() + kImagePieceBytes && TakeWireField(node, field)) {
      if (is_listed(field)) piece += field.whole;
    }
    catalog::v1::ImageRecord record;
    if (!record.mutable_node()->ParseFromString(piece)) return UnreadableChunk();
    RETURN_IF_ERROR(take(record, node.empty()));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status ForEachImageRecord(std::string_view chunk, const RecordTaker& take) {
  using catalog::v1::ImageRecord;
  // Most records fit into this block, and then need no allocation.
  std::string block(kImagePieceBytes, '\0');
  google::protobuf::Arena arena(block.data(), block.size());
  while (!chunk.empty()) {
    WireField record, node;
    if (!TakeWireField(chunk, record)) return UnreadableChunk();
    const bool is_record = record.number == catalog::v1::ImageChunk::kRecordsFieldNumber ||
                           record.number == kSkippableRecordsField;
    if (!is_record || !record.has_length) continue;
    std::string_view rest = record.value;
    if (rest.size() > 2 * kImagePieceBytes && TakeWireField(rest, node) && rest.empty() &&
        node.number == ImageRecord::kNodeFieldNumber && node.has_length) {
      RETURN_IF_ERROR(ForEachNodePiece(node.value, take));
      continue;
    }
    arena.Reset();
    auto& parsed = *google::protobuf::Arena::CreateMessage<ImageRecord>(&arena);
    if (!parsed.ParseFromArray(record.value.data(), static_cast<int>(record.value.size())))
      return UnreadableChunk();
    RETURN_IF_ERROR(take(parsed, true));
  }
  return absl::OkStatus();
}

absl::StatusOr<std::string> MoveChunkTo(
    std::string_view chunk, const std::string& datacenter,
    const std::function<void(catalog::v1::ImageHeader&)>& edit_header) {
  using catalog::v1::ImageRecord;
  // A reader merges these bytes into the node that they follow.
  catalog::v1::ImageNode in_datacenter;
  in_datacenter.mutable_node()->set_datacenter(datacenter);
  const std::string suffix = in_datacenter.SerializeAsString();
  std::string moved;
  moved.reserve(chunk.size() + kImagePieceBytes);
  while (!chunk.empty()) {
    WireField record, content;
    if (!TakeWireField(chunk, record)) return UnreadableChunk();
    std::string_view rest = record.value;
    const bool is_plain = record.number == catalog::v1::ImageChunk::kRecordsFieldNumber &&
                          TakeWireField(rest, content) && content.has_length && rest.empty();
    if (is_plain && content.number == ImageRecord::kHeaderFieldNumber) {
      catalog::v1::ImageChunk header;
      if (!header.ParseFromArray(record.whole.data(), static_cast<int>(record.whole.size())))
        return UnreadableChunk();
      header.mutable_records(0)->mutable_header()->set_datacenter(datacenter);
      edit_header(*header.mutable_records(0)->mutable_header());
      header.AppendToString(&moved);
    } else if (is_plain && content.number == ImageRecord::kNodeFieldNumber) {
      const size_t node_bytes = content.value.size() + suffix.size();
      const std::string node_start = WireFieldStart(content.number, node_bytes);
      moved.append(WireFieldStart(record.number, node_start.size() + node_bytes));
      moved.append(node_start).append(content.value).append(suffix);
    } else {
      moved.append(record.whole);
    }
  }
  return moved;
}

}  // namespace pharos::registry
