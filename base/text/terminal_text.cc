#include "base/text/terminal_text.h"

#include <utf8cpp/utf8.h>

#include <algorithm>
#include <bit>
#include <cstdint>

#include "absl/strings/str_format.h"
#include "base/text/utf8.h"

namespace pharos {
namespace {

bool TerminalObeys(uint32_t character) {
  return character < 0x20 || (character >= 0x7F && character <= 0x9F) ||
         (character >= 0x2028 && character <= 0x202E) ||
         (character >= 0x2066 && character <= 0x2069);
}

std::string VisibleEscape(uint32_t character) {
  if (character == '\n') return "\\n";
  if (character == '\r') return "\\r";
  if (character == '\t') return "\\t";
  // JSON may contain the others as they are, and understands only this form.
  if (character >= 0x20) return absl::StrFormat("\\u%04x", character);
  return absl::StrFormat("\\x%02x", character);
}

std::string EscapeForTerminal(std::string_view text, bool keeps_layout) {
  std::string escaped;
  escaped.reserve(text.size());
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    if (length == 0) {
      absl::StrAppendFormat(&escaped, "\\x%02x", static_cast<uint8_t>(text[0]));
      text.remove_prefix(1);
      continue;
    }
    const uint32_t character = utf8::unchecked::peek_next(text.begin());
    const bool is_layout = keeps_layout && (character == '\n' || character == '\t');
    if (TerminalObeys(character) && !is_layout) {
      escaped += VisibleEscape(character);
    } else {
      escaped += text.substr(0, length);
    }
    text.remove_prefix(length);
  }
  return escaped;
}

}  // namespace

std::string EscapeLine(std::string_view text) { return EscapeForTerminal(text, false); }
std::string EscapeLines(std::string_view text) { return EscapeForTerminal(text, true); }

size_t UnfinishedCharacterBytes(std::string_view text) {
  for (size_t count = 1; count <= std::min<size_t>(text.size(), 3); ++count) {
    // A character's first byte has a leading one for each of its bytes. The others have just one.
    const auto ones = static_cast<size_t>(std::countl_one<uint8_t>(text[text.size() - count]));
    if (ones != 1) return ones > count && ones <= 4 ? count : 0;
  }
  return 0;
}

}  // namespace pharos
