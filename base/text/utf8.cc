#include "base/text/utf8.h"

#include <utf8cpp/utf8.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <iterator>

namespace pharos {

size_t Utf8Length(std::string_view text) {
  if (text.empty()) return 0;
  const auto length = static_cast<size_t>(std::max(std::countl_one<uint8_t>(text[0]), 1));
  return length <= text.size() && utf8::is_valid(text.data(), text.data() + length) ? length : 0;
}

bool AppendUtf8(uint32_t character, std::string& out) {
  try {
    utf8::append(character, std::back_inserter(out));
    return true;
  } catch (const utf8::invalid_code_point&) {
    return false;
  }
}

size_t FindInvalidUtf8(std::string_view text) {
  return static_cast<size_t>(utf8::find_invalid(text.begin(), text.end()) - text.begin());
}

// Not utf8::replace_invalid, which replaces a whole sequence with one character. Go replaces each
// byte.
std::string ToUtf8(std::string_view text, size_t bytes_max) {
  if (text.size() <= bytes_max && IsUtf8(text)) return std::string(text);
  constexpr std::string_view kReplacement = "\xEF\xBF\xBD";
  std::string repaired;
  while (!text.empty()) {
    const size_t length = Utf8Length(text);
    const std::string_view character = length == 0 ? kReplacement : text.substr(0, length);
    if (repaired.size() + character.size() > bytes_max) break;
    repaired += character;
    text.remove_prefix(length == 0 ? 1 : length);
  }
  return repaired;
}

}  // namespace pharos
