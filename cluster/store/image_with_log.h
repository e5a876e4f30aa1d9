// The two files of a stored copy in data_dir: an image, and a log (base/storage/record_log.h) of
// the changes after it. The caller chooses the format of both.
//
// A new image replaces the old one before the log is removed. A crash can therefore leave the log
// of an earlier image, and each record must show which image it follows.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/storage/blob.h"

namespace pharos::cluster {

// One thread at a time reads or writes. Any thread may call the const methods.
class ImageWithLog {
 public:
  // The names are relative to `data_dir`. A DataFile that is not `repairable` can read the image.
  ImageWithLog(const std::string& data_dir, const std::string& image_name,
               const std::string& log_name);

  const std::string& image_path() const { return image_path_; }
  const std::string& log_path() const { return log_path_; }
  uint32_t image_crc() const { return image_crc_; }
  size_t image_bytes() const { return image_bytes_; }
  size_t log_bytes() const { return log_bytes_; }
  // Whether the files hold exactly what was last read or written. If not, write an image next.
  bool is_intact() const { return is_intact_; }

  // Streams the image to `load`, which must check it for damage.
  absl::Status ReadImage(const std::function<absl::Status(const ByteSource&)>& load);
  // Passes the records to `apply`, until it returns false for one that follows another image. A log
  // above `bytes_max` counts as that of another image. An unfinished last record is skipped.
  // An error means that stored records are lost. They may have revoked a token, so the caller must
  // not use the stored ACLs.
  absl::Status ReadLog(const std::function<bool(std::string)>& apply, size_t bytes_max = SIZE_MAX);

  // Both return once the data is on the disk. `modified_at` becomes the file's modification time.
  absl::Status WriteImage(const ByteSource& image, std::optional<absl::Time> modified_at = {});
  absl::Status Append(std::string_view record, std::optional<absl::Time> modified_at = {});

 private:
  const std::string image_path_, log_path_;
  const std::string checksum_path_;  // DataFile refuses an image that does not match this file.
  std::atomic<uint32_t> image_crc_ = 0;
  std::atomic<size_t> image_bytes_ = 0, log_bytes_ = 0;
  std::atomic<bool> is_intact_ = false;
};

}  // namespace pharos::cluster
