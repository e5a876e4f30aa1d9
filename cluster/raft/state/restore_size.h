// Whether servers have the memory to replace their state with a backup.
#pragma once

#include <cstdint>

#include "absl/status/status.h"
#include "base/storage/blob.h"

namespace pharos::cluster {

struct RestoreRoom {
  uint64_t catalog_bytes = 0, key_bytes = 0;  // Of the live state.
  uint64_t bytes_max = UINT64_MAX;            // Of the smallest server.
};

// A server holds both catalogs during a restore, but frees its keys before it loads the backup's.
// ResourceExhausted, with the sizes, if that exceeds the room; other errors are ReadImageFile's, or
// DataLoss. It builds the backup's catalog to measure it, but only as far as that fits.
absl::Status CheckRestoreFits(const ByteSource& image, const RestoreRoom& room);

}  // namespace pharos::cluster
