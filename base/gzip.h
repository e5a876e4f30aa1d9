// Streams in the gzip format (RFC 1952), for files.
#pragma once

#include "absl/status/status.h"
#include "base/blob.h"

namespace pharos {

// Both also return the errors of the source and the sink.
absl::Status Gzip(const ByteSource& plain, const ByteSink& packed);
// DataLoss for what is not in the format or is damaged.
absl::Status Gunzip(const ByteSource& packed, const ByteSink& plain);

}  // namespace pharos
