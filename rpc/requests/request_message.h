// Requests arrive as bytes, and are measured before they are parsed: a message of many empty fields
// takes a hundred times its length in memory.
#pragma once

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <grpcpp/support/byte_buffer.h>

#include <cstddef>
#include <cstdint>

#include "absl/status/statusor.h"

namespace pharos::rpc {

// Takes the bytes from a raw method's request. gRPC would otherwise keep them, and the read buffers
// that they are in, until the call ends.
::grpc::ByteBuffer TakeRequest(const ::grpc::ByteBuffer* request);

// About how much memory the request takes while it is handled. InvalidArgument if it is malformed.
absl::StatusOr<size_t> RequestBytes(const google::protobuf::Descriptor& type,
                                    const ::grpc::ByteBuffer& bytes);

// InvalidArgument if it is malformed.
absl::Status ParseRequest(const ::grpc::ByteBuffer& bytes, google::protobuf::Message& message);

// The value of a top-level integer field, without parsing the rest. 0 if it is missing.
uint64_t ReadIntegerField(const ::grpc::ByteBuffer& bytes, int number);

}  // namespace pharos::rpc
