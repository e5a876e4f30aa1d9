#include "base/files/text_file.h"

#include <utf8cpp/utf8.h>

#include <algorithm>
#include <cstdint>
#include <iostream>
#include <iterator>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/files/file.h"
#include "base/status_macros.h"
#include "base/text/utf8.h"

namespace pharos {
namespace {

// `bytes` follow the byte order mark.
absl::StatusOr<std::string> DecodeUtf16(std::string_view bytes, bool is_big_endian,
                                        std::string_view name) {
  std::u16string units;
  for (size_t at = 0; at + 1 < bytes.size(); at += 2) {
    const auto first = static_cast<uint8_t>(bytes[at]);
    const auto second = static_cast<uint8_t>(bytes[at + 1]);
    units += static_cast<char16_t>(is_big_endian ? first << 8 | second : second << 8 | first);
  }
  std::string text;
  try {
    utf8::utf16to8(units.begin(), units.end(), std::back_inserter(text));
  } catch (const utf8::exception&) {
    return TextErrorAfter(text, name, "unpaired surrogate in UTF-16; save the file as UTF-8");
  }
  if (bytes.size() % 2 == 0) return text;
  return TextErrorAfter(text, name, "UTF-16 ends within a character; save the file as UTF-8");
}

}  // namespace

absl::StatusOr<std::string> DecodeText(std::string bytes, std::string_view name) {
  using std::string_view_literals::operator""sv;
  if (bytes.starts_with("\xff\xfe\0\0"sv) || bytes.starts_with("\0\0\xfe\xff"sv)) {
    return TextErrorAfter("", name, "the file is UTF-32; save it as UTF-8");
  }
  if (bytes.starts_with("\xff\xfe") || bytes.starts_with("\xfe\xff")) {
    ASSIGN_OR_RETURN(bytes,
                     DecodeUtf16(std::string_view(bytes).substr(2), bytes[0] == '\xfe', name));
  }
  // A tool that converts a file may add a mark to the one that it has.
  auto start = bytes.begin();
  while (utf8::starts_with_bom(start, bytes.end())) start += std::size(utf8::bom);
  bytes.erase(bytes.begin(), start);

  const size_t invalid = std::min(FindInvalidUtf8(bytes), bytes.find('\0'));
  if (invalid == bytes.size()) return bytes;
  return TextErrorAfter(
      std::string_view(bytes).substr(0, invalid), name,
      absl::StrFormat("%s; expected UTF-8, or UTF-16 with a byte order mark",
                      bytes[invalid] == '\0' ? "NUL byte" : "invalid UTF-8 byte"));
}

absl::StatusOr<std::string> ReadTextFile(const std::string& path, size_t bytes_max) {
  ASSIGN_OR_RETURN(std::string bytes, ReadFile(path, bytes_max));
  return DecodeText(std::move(bytes), path);
}

absl::StatusOr<std::string> ReadStandardInputText() {
  return DecodeText({std::istreambuf_iterator<char>(std::cin), {}}, "standard input");
}

absl::Status TextErrorAfter(std::string_view before, std::string_view name,
                            std::string_view cause) {
  const std::string_view line = before.substr(before.rfind('\n') + 1);
  return absl::InvalidArgumentError(absl::StrFormat(
      "%s:%d:%d: %s", name, std::ranges::count(before, '\n') + 1, line.size() + 1, cause));
}

}  // namespace pharos
