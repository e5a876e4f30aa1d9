// Reads the log that versions before 0.3.0 stored with libraft's raft_uv, to migrate it.
//
//   metadata1, metadata2  written in turn: format, version, term, vote
//   FIRST-LAST            a closed segment with these entries
//   open-N                a segment that continues the one before; filled with zeros in advance
//   snapshot-T-I-N        an image, and in the same name with `.meta`: format, CRC, index and
//   length
//                         of the configuration, and the configuration
//
// A segment is a format number and batches. A batch is two CRCs, the number of its entries, for
// each its term, type and length, and their data. Source: libraft 0.22 (uv_segment.c,
// uv_encoding.c).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "cluster/raft/storage/found_log.h"

namespace pharos::cluster {

struct Segment {
  enum class End : uint8_t {
    kClean,    // Only zeros follow the entries.
    kTorn,     // An incomplete write follows them.
    kDamaged,  // A valid batch follows something that is none.
  };
  std::vector<LogEntry> entries;  // Numbered from 0.
  End end = End::kClean;
};
Segment ParseSegment(std::string_view bytes);

// The log is known to have reached `reached_index`. A missing directory is an empty log.
absl::StatusOr<FoundLog> ReadSegments(const std::string& directory, uint64_t reached_index);

}  // namespace pharos::cluster
