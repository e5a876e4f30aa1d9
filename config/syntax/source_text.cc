#include "config/syntax/source_text.h"

#include "absl/strings/ascii.h"
#include "base/text/text.h"

namespace pharos::agent {

void EndLinesInLf(std::string& text) {
  for (size_t at = text.find('\r'); at != std::string::npos; at = text.find('\r', at + 1)) {
    if (at + 1 >= text.size() || text[at + 1] != '\n') text[at] = '\n';
  }
}

size_t UnicodeBlankLength(std::string_view text) {
  if (text.empty() || absl::ascii_isascii(text[0])) return 0;
  if (text.starts_with("\u00a0")) return 2;
  const std::string_view first = text.substr(0, 3);
  const bool is_blank = (first >= "\u2000" && first <= "\u200d") ||
                        IsOneOf(first, {"\u202f", "\u205f", "\u2060", "\u3000", "\ufeff"});
  return is_blank ? first.size() : 0;
}

}  // namespace pharos::agent
