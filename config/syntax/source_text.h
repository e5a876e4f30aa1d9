// Line ends and blanks that editors put into configuration files.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace pharos::agent {

// Replaces each CR that no LF follows with LF. Not for ACL policies, whose meaning it can change.
void EndLinesInLf(std::string& text);

// The length of the Unicode space or invisible character that `text` begins with, or 0. Text that
// is copied from a web page has them.
size_t UnicodeBlankLength(std::string_view text);

}  // namespace pharos::agent
