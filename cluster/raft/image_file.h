// The form that a catalog image has on disk, on its way to another server, and in a backup: a
// header, then blocks each with its length and CRC-32, then an end with their number, so that what
// is missing or was changed is noticed. Pure functions of octets.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/blob.h"
#include "base/octets.h"

namespace pharos::cluster {

// The newest version; newer ones are refused. Version 2 has blocks of keys and sessions. An image
// without any is written as version 1, which all versions of Pharos read.
inline constexpr uint32_t kImageVersion = 2;
// How such a block begins, and no serialized message does.
inline constexpr std::string_view kKeysBlock("\0kv", 3);
// A longer block is none of ours.
inline constexpr uint32_t kImageBlockOctetsMax = uint32_t{256} << 20;

// Appends an image to an empty blob. It may run on any thread, once.
using ImageMaker = std::function<absl::Status(Blob&)>;

class ImageFileWriter {
 public:
  ImageFileWriter();
  void Add(std::string block);
  // The parts of the file, in order; together a multiple of 8 octets.
  std::vector<std::string> Finish();

 private:
  std::vector<std::string> parts_;
  uint32_t count_ = 0;
  size_t octets_ = 0;
};

// Whether the file begins as one that ImageFileWriter made.
bool IsImageFile(Octets file);

// Calls `take` with each block once its CRC-32 has been found right, and returns the first error:
// `take`'s, FailedPrecondition for another format or version, DataLoss for damage.
absl::Status ReadImageFile(Octets file, const std::function<absl::Status(std::string_view)>& take);

// Verifies the format and all checksums.
absl::Status VerifyImageFile(const Blob& file);

}  // namespace pharos::cluster
