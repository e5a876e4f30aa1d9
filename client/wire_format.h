// Protobuf's wire format, for the few standard gRPC and xDS messages that the library needs. It has
// no generated classes for them: protobuf aborts a program that links two definitions of a message.
#pragma once

#include <google/protobuf/unknown_field_set.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/slice.h>

#include <cstdint>
#include <string>

namespace pharos::client {

// One encoded field: a string or a message. A message is the concatenation of its fields.
inline std::string BytesField(int number, const std::string& value) {
  google::protobuf::UnknownFieldSet fields;
  *fields.AddLengthDelimited(number) = value;
  std::string encoded;
  fields.SerializeToString(&encoded);
  return encoded;
}

inline std::string NumberField(int number, uint64_t value) {
  google::protobuf::UnknownFieldSet fields;
  fields.AddVarint(number, value);
  std::string encoded;
  fields.SerializeToString(&encoded);
  return encoded;
}

// The first string or message with this number in `message`; empty if there is none.
inline std::string FindField(const std::string& message, int number) {
  google::protobuf::UnknownFieldSet fields;
  if (!fields.ParseFromString(message)) return "";
  for (int i = 0; i < fields.field_count(); ++i) {
    const google::protobuf::UnknownField& field = fields.field(i);
    if (field.number() == number && field.type() == field.TYPE_LENGTH_DELIMITED) {
      return std::string(field.length_delimited());
    }
  }
  return "";
}

inline grpc::ByteBuffer ToBuffer(const std::string& message) {
  const grpc::Slice slice(message);
  return {&slice, 1};
}

inline std::string FromBuffer(const grpc::ByteBuffer& buffer) {
  grpc::Slice slice;
  return buffer.DumpToSingleSlice(&slice).ok() ? std::string(slice.begin(), slice.end()) : "";
}

}  // namespace pharos::client
