// Finds text that an editor shows differently from how a parser of HCL or JSON reads it.
#pragma once

#include <string_view>

#include "absl/status/status.h"

namespace pharos::agent {

// `text` comes from DecodeText. InvalidArgument, "NAME:LINE:COLUMN: CAUSE", for:
// - anywhere: a line break other than LF and CRLF, a control character other than a tab, and a
//   character that reorders the text after it;
// - in a word or a string: an invisible character, and any space but U+0020;
// - a heredoc, and a string with an unclosed `${`. Readers disagree about where these end.
absl::Status RefuseAmbiguousText(std::string_view text, std::string_view name);

}  // namespace pharos::agent
