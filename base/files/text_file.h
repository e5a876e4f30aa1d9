// Reads text that a person has saved: UTF-8, or UTF-16 with a byte order mark.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace pharos {

// The text in UTF-8, without a leading byte order mark. Line ends are unchanged. InvalidArgument,
// "NAME:LINE:COLUMN: CAUSE", for any other encoding and for a NUL. Columns count bytes of UTF-8.
absl::StatusOr<std::string> DecodeText(std::string bytes, std::string_view name);

// ReadFile, then DecodeText.
absl::StatusOr<std::string> ReadTextFile(const std::string& path, size_t bytes_max);

// All of standard input, through DecodeText.
absl::StatusOr<std::string> ReadStandardInputText();

// InvalidArgument, "NAME:LINE:COLUMN: CAUSE", for the position that follows the text `before`.
absl::Status TextErrorAfter(std::string_view before, std::string_view name, std::string_view cause);

}  // namespace pharos
