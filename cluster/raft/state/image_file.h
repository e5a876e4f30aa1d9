// The form that a catalog image has on disk, on its way to another server, and in a backup: a
// header, then blocks each with its length and CRC-32, then an end with their number, so that what
// is missing or was changed is noticed.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "base/octets.h"
#include "base/storage/blob.h"

namespace pharos::cluster {

// The newest version; newer ones are refused. Version 2 has blocks of keys and sessions,
// version 3 internal entries in them, and version 4 a server's resolvers and splitters, or
// cached entries that a log of changes may follow. An image is written in the oldest version that
// can hold it.
inline constexpr uint32_t kImageVersion = 4;
// How such a block begins, and no serialized message does.
inline constexpr std::string_view kKeysBlock("\0kv", 3);
// A longer block is none of ours.
inline constexpr uint32_t kImageBlockOctetsMax = uint32_t{256} << 20;

// Returns a source that reads `image` and fails with Cancelled once `is_stopping` is set. A large
// image takes longer to process than a server may take to stop. Borrows the flag.
ByteSource Cancellable(ByteSource image, const std::atomic<bool>& is_stopping);

// Passes each block on as it is added.
class ImageStreamWriter {
 public:
  ImageStreamWriter(ByteSink sink, uint32_t version);
  // Does nothing after an error.
  void Add(std::string_view block);
  // Returns the first error. The file is a multiple of 8 bytes.
  absl::Status Finish();

 private:
  void Write(std::string_view bytes);

  ByteSink sink_;
  absl::Status status_;
  uint32_t count_ = 0;
  uint64_t bytes_ = 0;
};

// For a file that is small enough for memory.
std::string MakeImageFile(const std::vector<std::string>& blocks, uint32_t version = 1);

// Reads a file in pieces of any size, and holds one block at a time. Errors as for ReadImageFile.
class ImageStreamReader {
 public:
  explicit ImageStreamReader(ByteSink take_block);
  absl::Status Add(std::string_view piece);
  absl::Status Finish() const;
  // Known before the first block.
  uint32_t version() const { return version_; }

 private:
  enum class Field : uint8_t { kHeader, kBlockHeader, kBlock, kPadding };
  absl::Status TakeField(std::string_view bytes);
  absl::Status InvalidLength() const;

  ByteSink take_block_;
  Field field_ = Field::kHeader;
  size_t field_bytes_;
  std::string partial_;  // Of that field.
  uint32_t version_ = 0, count_ = 0, crc_ = 0;
};

// Whether the file begins as an image file does.
bool IsImageFile(Octets file);

// Calls `take` with each block once its CRC-32 has been found right, and returns the first error:
// `take`'s, FailedPrecondition for another format or version, DataLoss for damage.
absl::Status ReadImageFile(const ByteSource& file, const ByteSink& take);
absl::Status ReadImageFile(Octets file, const ByteSink& take);
// The same for the blocks after the first, which is a log::v1::ImageInfo. `take_keys` may be null,
// and gets its blocks without kKeysBlock.
absl::Status ReadImageContent(const ByteSource& file, const ByteSink& take_catalog,
                              const ByteSink& take_keys = nullptr);

// Verifies the format and all checksums.
absl::Status VerifyImageFile(const Blob& file);

}  // namespace pharos::cluster
