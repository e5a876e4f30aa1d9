#include "registry/image_records.h"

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

}  // namespace pharos::registry
