// A client agent's catalog on disk: an image (`catalog`), and the changes after it (`changes`). The
// modification time of the newer file says when the catalog was last known to be current. Versions
// that do not know `changes` read the image alone, with its own time.
//
// Each record of `changes` (base/storage/record_log.h) is a FollowResponse.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"
#include "cluster/follow/catalog_follower.h"
#include "cluster/store/image_with_log.h"

namespace pharos::cluster {

// One thread at a time.
class ReplicaFiles {
 public:
  // A smaller image is padded to this size. That leaves room for changes, because no version reads
  // a `changes` file that is larger than the image.
  static constexpr size_t kImageBytesMin = size_t{512} << 10;

  explicit ReplicaFiles(const std::string& data_dir)
      : files_(data_dir, "replica/catalog", "replica/changes") {}

  const std::string& image_path() const { return files_.image_path(); }
  size_t bytes() const { return files_.image_bytes() + files_.log_bytes(); }

  // Loads the image, and the changes up to the first damaged one. Returns when the result was last
  // current; nullopt if there is no image. DataLoss, with nothing loaded, if a revocation may be
  // among the changes that are lost.
  absl::StatusOr<std::optional<absl::Time>> Load(CatalogFollower& follower);
  // False if an image must be written instead. Changes are limited to seven eighths of the image's
  // size. Urgent ones may use the rest, since a large image takes seconds to write.
  bool CanAppend(size_t bytes, bool is_urgent = false) const;
  // `changes` is from CatalogFollower::TakeUnsaved.
  absl::Status Append(std::string_view changes, absl::Time current_at) {
    return files_.Append(changes, current_at);
  }
  absl::Status WriteImage(const ByteSource& image, absl::Time current_at);
  void SetCurrentAt(absl::Time time) const;

 private:
  ImageWithLog files_;
};

}  // namespace pharos::cluster
