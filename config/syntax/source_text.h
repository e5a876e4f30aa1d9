// The text of a configuration file, however an editor or a shell has saved it.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace pharos::agent {

// Gives the text as the readers of HCL and JSON want it: UTF-8 without a byte-order mark.
// UTF-16 is taken with or without its mark (Windows PowerShell writes it). Line ends are not
// changed. What is no UTF-8 otherwise stays for the readers, which name
// its place.
//
// InvalidArgument, with what was given and expected but no place, for UTF-16 that is broken and
// for UTF-32.
absl::StatusOr<std::string> DecodeSourceText(std::string text);

// Replaces each CR that no LF follows with LF. Not for ACL policies, whose meaning it can change.
void EndLinesInLf(std::string& text);

// The length of the Unicode space or invisible character that `text` begins with, or 0. Text that
// is copied from a web page has them.
size_t UnicodeBlankLength(std::string_view text);

}  // namespace pharos::agent
