// Tells a file that cannot be read from one that is missing or damaged.
#pragma once

#include <cerrno>
#include <system_error>

#include "absl/status/status.h"
#include "absl/strings/match.h"

namespace pharos {

// Whether a read has failed in a way that says nothing about the file, such as with an I/O error.
inline bool IsUnreadable(const absl::Status& read) {
  // No file can exist below another one.
  return absl::IsUnavailable(read) &&
         !absl::EndsWith(read.message(), std::generic_category().message(ENOTDIR));
}

}  // namespace pharos
