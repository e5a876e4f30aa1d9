// Streams in the gzip format (RFC 1952), for files.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "base/storage/blob.h"

struct z_stream_s;

namespace pharos {

// Compresses pieces as they come.
class GzipWriter {
 public:
  static constexpr size_t kMemoryBytes = size_t{384} << 10;

  GzipWriter();
  ~GzipWriter();
  // Both return the errors of the sink.
  absl::Status Write(std::string_view plain, const ByteSink& packed);
  absl::Status Finish(const ByteSink& packed);

 private:
  absl::Status Deflate(std::string_view plain, const ByteSink& packed, int flush);

  const std::unique_ptr<z_stream_s> stream_;
  std::string buffer_;
};

// Both also return the errors of the source and the sink.
absl::Status Gzip(const ByteSource& plain, const ByteSink& packed);
// Also reads the zlib format (RFC 1950). DataLoss for what is in neither, or is damaged.
absl::Status Gunzip(const ByteSource& packed, const ByteSink& plain);

}  // namespace pharos
