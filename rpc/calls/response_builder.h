// Encodes responses within a share of the memory budget. The bytes hold the share, so it is
// returned exactly when gRPC lets go of them, however long a client does not read.
//
// Protobuf merges messages that follow one another, so a response is built from pieces and never
// exists as a whole message object. Responses that are in flight at the same time share the pieces
// that encode the same instances.
#pragma once

#include <google/protobuf/message_lite.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/slice.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/memory/memory_budget.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::rpc {

// One message as it goes over the wire, to be sent any number of times. `share` is resized to count
// it; without one, the message must be small.
::grpc::ByteBuffer Encode(const google::protobuf::MessageLite& message,
                          const std::shared_ptr<MemoryShare>& share = nullptr);

struct EncodedChunk;

// One thread at a time.
class ResponseBuilder {
 public:
  // The most that a piece has, unless it is a single item.
  static constexpr size_t kPieceBytesMax = size_t{64} << 10;

  // Pieces are shared only within one use. A stored change thus never keeps a client's share alive.
  enum class Use : uint8_t {
    kLookup,   // LookupResponse.instances
    kFullSet,  // WatchResponse.changed
    kChange,   // WatchResponse.changed
  };

  // The share grows as needed, and may have been granted in advance.
  explicit ResponseBuilder(std::shared_ptr<MemoryShare> share) : share_(std::move(share)) {}

  // Appends the fields that are set in a message of the response's type.
  void Add(const google::protobuf::MessageLite& fields);
  // Appends instances of the service.
  void AddInstances(Use use, const registry::ServiceEntry& service,
                    std::span<const registry::Instance* const> instances, bool translate);

  struct Built {
    bool fits = false;
    size_t needed_bytes = 0;            // A share of this size is enough to build it again.
    std::vector<::grpc::Slice> pieces;  // Each has whole fields. Empty unless it fits.

    ::grpc::ByteBuffer Join() const { return {pieces.data(), pieces.size()}; }
  };
  // Call it last.
  Built Finish();

 private:
  void Count(size_t bytes);
  void EndPiece();
  // Null if the chunk is empty or does not fit.
  std::shared_ptr<EncodedChunk> EndChunk();
  void Append(const std::shared_ptr<const EncodedChunk>& chunk);

  std::shared_ptr<MemoryShare> share_;
  std::string piece_;
  std::vector<std::string> chunk_;
  std::vector<::grpc::Slice> slices_;
  size_t own_bytes_ = 0, shared_bytes_ = 0;
  bool fits_ = true;  // Once it is false, bytes are only counted.
};

}  // namespace pharos::rpc
