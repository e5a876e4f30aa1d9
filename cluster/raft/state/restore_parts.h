// The parts of a backup that the log has delivered so far, in a temporary file.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "base/storage/blob.h"
#include "proto/log.pb.h"

namespace pharos::cluster {

// Unavailable always means a fault of this server's disk, which the other servers do not share.
class RestoreParts {
 public:
  // Part 0 discards the earlier ones. Aborted if it is not the next part of the current backup.
  // `directory` is as for Blob::Spool.
  absl::Status Add(const log::v1::RestorePart& part, const std::string& directory);

  uint64_t bytes() const { return data_ == nullptr ? 0 : data_->size(); }
  // Only after Add has succeeded. Borrows this.
  ByteSource source() const { return data_->source(); }
  // Whether the file still holds what was added.
  absl::Status Verify() const;
  // Copies the parts into the header of a Raft snapshot, and so into memory.
  absl::Status CopyTo(log::v1::ImageInfo& info) const;

 private:
  std::string id_;
  uint32_t count_ = 0;
  uint32_t crc_ = 0;
  std::shared_ptr<Blob> data_;
};

}  // namespace pharos::cluster
