// The file that a backup of the catalog is: an archive in tar's format (POSIX.1-1988, "ustar"),
// compressed by gzip, as Consul's command line checks it. Its members are `meta.json`, `state.bin`
// (the catalog's image, cluster/raft/state/image_file.h) and `SHA256SUMS` of both.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"

namespace pharos::http {

struct SnapshotInfo {
  struct Server {
    std::string id, address;
    bool votes = false;
  };
  uint64_t index = 0, term = 0;
  absl::Time time;
  std::vector<Server> servers;
};

// OutOfRange from 64 GiB on, which the format cannot describe.
absl::Status PackSnapshot(const SnapshotInfo& info, const Blob& image, const ByteSink& packed);

// Passes on the image, also of a file that is an image alone, compressed by gzip. DataLoss for what
// is neither, or is damaged; the sums are checked only after the last piece was passed on.
absl::Status UnpackSnapshot(const ByteSource& packed, const ByteSink& image);

}  // namespace pharos::http
