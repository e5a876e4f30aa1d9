#include "config/syntax/source_text.h"

#include <optional>

#include "absl/status/status.h"
#include "base/text.h"
#include "base/utf8.h"

namespace pharos::agent {
namespace {

enum class Utf16 : uint8_t { kLittleEndian, kBigEndian };

uint8_t OctetAt(std::string_view text, size_t at) { return static_cast<uint8_t>(text[at]); }

// A configuration begins with ASCII, of which every other octet is NUL in UTF-16.
std::optional<Utf16> FindUtf16(std::string_view text) {
  if (text.size() < 2) return std::nullopt;
  const uint8_t first = OctetAt(text, 0), second = OctetAt(text, 1);
  if ((first == 0xff && second == 0xfe) || (first != 0 && second == 0)) {
    return Utf16::kLittleEndian;
  }
  if ((first == 0xfe && second == 0xff) || (first == 0 && second != 0)) return Utf16::kBigEndian;
  return std::nullopt;
}

absl::StatusOr<std::string> FromUtf16(std::string_view text, Utf16 order) {
  const auto unit = [&](size_t at) -> uint32_t {
    const uint32_t low = OctetAt(text, order == Utf16::kLittleEndian ? at : at + 1);
    const uint32_t high = OctetAt(text, order == Utf16::kLittleEndian ? at + 1 : at);
    return high << 8 | low;
  };
  if (text.size() % 2 != 0) {
    return absl::InvalidArgumentError(
        "the file is UTF-16 and ends in the middle of a character; save it as UTF-8");
  }
  std::string decoded;
  for (size_t at = 0; at < text.size(); at += 2) {
    uint32_t point = unit(at);
    const bool has_next = at + 2 < text.size();
    const uint32_t next = has_next ? unit(at + 2) : 0;
    if (point >= 0xd800 && point < 0xdc00 && next >= 0xdc00 && next < 0xe000) {
      point = 0x10000 + ((point - 0xd800) << 10) + (next - 0xdc00);
      at += 2;
    }
    if (!AppendUtf8(point, decoded)) {
      return absl::InvalidArgumentError(
          "the file is UTF-16 and contains an unpaired surrogate; save it as UTF-8");
    }
  }
  return decoded;
}

}  // namespace

absl::StatusOr<std::string> DecodeSourceText(std::string text) {
  constexpr std::string_view kUtf32Marks[] = {{"\xff\xfe\0\0", 4}, {"\0\0\xfe\xff", 4}};
  for (const std::string_view mark : kUtf32Marks) {
    if (text.starts_with(mark)) {
      return absl::InvalidArgumentError("the file is UTF-32; save it as UTF-8");
    }
  }
  if (const std::optional<Utf16> order = FindUtf16(text)) {
    absl::StatusOr<std::string> decoded = FromUtf16(text, *order);
    if (!decoded.ok()) return decoded.status();
    text = *std::move(decoded);
  }
  constexpr std::string_view kByteOrderMark = "\xef\xbb\xbf";
  while (text.starts_with(kByteOrderMark)) text.erase(0, kByteOrderMark.size());
  return text;
}

void EndLinesInLf(std::string& text) {
  for (size_t at = text.find('\r'); at != std::string::npos; at = text.find('\r', at + 1)) {
    if (at + 1 >= text.size() || text[at + 1] != '\n') text[at] = '\n';
  }
}

size_t UnicodeBlankLength(std::string_view text) {
  if (text.empty() || OctetAt(text, 0) < 0x80) return 0;
  if (text.starts_with("\u00a0")) return 2;
  const std::string_view first = text.substr(0, 3);
  const bool is_blank = (first >= "\u2000" && first <= "\u200d") ||
                        IsOneOf(first, {"\u202f", "\u205f", "\u2060", "\u3000", "\ufeff"});
  return is_blank ? first.size() : 0;
}

}  // namespace pharos::agent
