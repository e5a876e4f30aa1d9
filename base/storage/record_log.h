// A file to which records are appended: each a 32-bit length, a CRC-32, and its bytes. A crash can
// damage only the end of such a file. One thread at a time for each file.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"

namespace pharos {

inline constexpr size_t kLogRecordHeaderBytes = 8;

// Returns once the record, which must not be empty, is on the disk. Only `is_new` creates the file,
// with mode 0600. `modified_at` becomes its modification time.
absl::Status AppendLogRecord(const std::string& path, bool is_new, std::string_view record,
                             std::optional<absl::Time> modified_at = std::nullopt);

// Nothing if the file has no intact record at `offset`.
std::optional<std::string> ReadLogRecord(const Blob& file, uint64_t offset);
// Whether the record at `offset`, which is not intact, may be the last one, as a power cut leaves
// it.
bool MayBeUnfinished(const Blob& file, uint64_t offset);

}  // namespace pharos
