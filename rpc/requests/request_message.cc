#include "rpc/requests/request_message.h"

#include <google/protobuf/io/coded_stream.h>
#include <grpcpp/impl/codegen/proto_utils.h>

#include "absl/strings/str_format.h"

namespace pharos::rpc {
namespace {

using google::protobuf::io::CodedInputStream;

// What a parsed field and a parsed message take, besides their text.
constexpr size_t kParsedFieldBytes = 48;
constexpr size_t kParsedMessageBytes = 192;
// A request above this size is counted with the copies that are made on its way to the servers.
// A smaller one is not, so that it can use the reserve.
constexpr size_t kUncopiedBytesMax = size_t{108} << 10;
constexpr size_t kRequestCopies = 4;

// https://protobuf.dev/programming-guides/encoding/#structure
enum WireType : uint8_t { kVarint, kFixed64, kWithLength, kStartGroup, kEndGroup, kFixed32 };

// Reads an integer's value, or the length of what follows. False if it is malformed.
bool ReadFieldValue(CodedInputStream& input, uint32_t tag, uint64_t& value) {
  switch (tag & 7) {
    case kVarint:
      return input.ReadVarint64(&value);
    case kWithLength:
      return input.ReadVarint64(&value) && value <= static_cast<uint64_t>(input.BytesUntilLimit());
    case kFixed64:
      return input.Skip(8);
    case kFixed32:
      return input.Skip(4);
    default:
      return (tag & 7) == kStartGroup || (tag & 7) == kEndGroup;
  }
}

// Adds the memory of a message's fields to `bytes`. False if it is malformed.
bool MeasureFields(CodedInputStream& input, const google::protobuf::Descriptor& type,
                   size_t& bytes) {
  while (input.BytesUntilLimit() > 0) {
    const uint32_t tag = input.ReadTag();
    uint64_t value = 0;
    if (tag == 0 || !ReadFieldValue(input, tag, value)) return false;
    bytes += kParsedFieldBytes;
    if ((tag & 7) != kWithLength) continue;
    const auto* const field = type.FindFieldByNumber(static_cast<int>(tag >> 3));
    if (field == nullptr || field->message_type() == nullptr) {
      bytes += value;
      if (!input.Skip(static_cast<int>(value))) return false;
      continue;
    }
    bytes += kParsedMessageBytes;
    const auto [outer, depth_left] =
        input.IncrementRecursionDepthAndPushLimit(static_cast<int>(value));
    if (depth_left < 0 || !MeasureFields(input, *field->message_type(), bytes)) return false;
    input.PopLimit(outer);
    input.DecrementRecursionDepth();
  }
  return true;
}

absl::Status MalformedRequest(const google::protobuf::Descriptor& type) {
  return absl::InvalidArgumentError(
      absl::StrFormat("the request is not a valid %s", type.full_name()));
}

}  // namespace

::grpc::ByteBuffer TakeRequest(const ::grpc::ByteBuffer* request) {
  ::grpc::ByteBuffer taken;
  taken.Swap(const_cast<::grpc::ByteBuffer*>(request));
  return taken;
}

absl::StatusOr<size_t> RequestBytes(const google::protobuf::Descriptor& type,
                                    const ::grpc::ByteBuffer& bytes) {
  if (!bytes.Valid()) return MalformedRequest(type);
  ::grpc::ByteBuffer copy = bytes;  // It shares the slices.
  ::grpc::ProtoBufferReader reader(&copy);
  CodedInputStream input(&reader);
  input.PushLimit(static_cast<int>(bytes.Length()));
  size_t parsed = 0;
  if (!MeasureFields(input, type, parsed)) return MalformedRequest(type);
  return parsed <= kUncopiedBytesMax ? parsed : kRequestCopies * parsed;
}

absl::Status ParseRequest(const ::grpc::ByteBuffer& bytes, google::protobuf::Message& message) {
  ::grpc::ByteBuffer copy = bytes;  // Parsing uses it up.
  if (::grpc::SerializationTraits<google::protobuf::Message>::Deserialize(&copy, &message).ok())
    return absl::OkStatus();
  return MalformedRequest(*message.GetDescriptor());
}

uint64_t ReadIntegerField(const ::grpc::ByteBuffer& bytes, int number) {
  ::grpc::ByteBuffer copy = bytes;
  ::grpc::ProtoBufferReader reader(&copy);
  CodedInputStream input(&reader);
  input.PushLimit(static_cast<int>(bytes.Length()));
  uint64_t value = 0;
  for (uint32_t tag = input.ReadTag(); tag != 0 && ReadFieldValue(input, tag, value);
       tag = input.ReadTag()) {
    if (tag == (static_cast<uint32_t>(number) << 3 | kVarint)) return value;
    if ((tag & 7) == kWithLength) input.Skip(static_cast<int>(value));
  }
  return 0;
}

}  // namespace pharos::rpc
