// An image that is about to take the catalog's place, adapted to the cluster's datacenter and so
// that the zone's serial number does not go back (registry/snapshot/serial.h).
#pragma once

#include <cstdint>
#include <string>

#include "absl/status/status.h"
#include "base/storage/blob.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::cluster {

// How long a restoration may take while the catalog still changes.
inline constexpr int64_t kRestorationMaxS = 60;

// Writes the image, whose newest change is said to be so late that its serial number, at any index
// above that of `replaced`, is above those of both. What is wrong with an image is ReadImageFile's
// error.
absl::Status AdaptImage(const ByteSource& image, const std::string& datacenter,
                        const registry::Snapshot& replaced, int64_t now_unix_s,
                        const ByteSink& adapted);

}  // namespace pharos::cluster
