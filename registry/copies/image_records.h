// The records in a serialized ImageChunk, one at a time. A node is one record with all its services
// and checks, so it may be most of the catalog; as a message it would take as much memory again.
#pragma once

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "proto/image.pb.h"

namespace pharos::registry {

// A large node comes in pieces of about this size.
inline constexpr size_t kImagePieceBytes = size_t{64} << 10;

// An image that 0.7.0 has written for client agents has its resolvers and splitters in this field
// of ImageChunk, in place of `records`.
inline constexpr int kSkippableRecordsField = 2046;

// Each piece has the node itself, and some of its services and checks. `is_last` is false if
// another piece follows. Returns the first error of `take`, or DataLoss.
using RecordTaker = std::function<absl::Status(catalog::v1::ImageRecord& record, bool is_last)>;
absl::Status ForEachImageRecord(std::string_view chunk, const RecordTaker& take);

// Returns the chunk with its header and its nodes in `datacenter`, or DataLoss. `edit_header` may
// change more of the header. The other records stay serialized.
absl::StatusOr<std::string> MoveChunkTo(
    std::string_view chunk, const std::string& datacenter,
    const std::function<void(catalog::v1::ImageHeader&)>& edit_header);

}  // namespace pharos::registry
