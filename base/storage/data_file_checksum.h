// The checksum of a file in data_dir, as DataFile stores it. For files that are too large to be
// written through DataFile.
#pragma once

#include <cstdint>
#include <string>

#include "absl/strings/str_format.h"

namespace pharos {

inline std::string ChecksumLineOf(uint32_t crc) { return absl::StrFormat("crc32 %08x\n", crc); }

// The start of a copy, and all of it if the file is not repairable.
inline std::string CopyHeaderOf(uint32_t crc) { return ChecksumLineOf(crc) + ChecksumLineOf(crc); }

}  // namespace pharos
