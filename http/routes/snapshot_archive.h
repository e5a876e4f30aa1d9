// The file that a backup of the catalog is: an archive in tar's format (POSIX.1-1988, "ustar"),
// compressed by gzip, as Consul's command line checks it. Its members are `meta.json`, `state.bin`
// (the catalog's image, cluster/raft/image_file.h) and `SHA256SUMS` of both.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"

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

std::string PackSnapshot(const SnapshotInfo& info, const std::vector<std::string>& image);

// The image, its sum checked; also of a file that is an image alone, compressed by gzip. DataLoss
// for what is neither, or is damaged.
absl::StatusOr<std::string> UnpackSnapshot(std::string_view packed);

}  // namespace pharos::http
