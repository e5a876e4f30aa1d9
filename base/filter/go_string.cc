#include "base/filter/go_string.h"

#include <cstdint>
#include "base/text/text.h"
#include "base/text/utf8.h"

namespace pharos {
namespace {

constexpr std::string_view kLetters = "abfnrtv\\\"";
constexpr std::string_view kMeanings = "\a\b\f\n\r\t\v\\\"";

// All of `digits`, which has to be `count` long, as a number.
std::optional<uint32_t> ReadDigits(std::string_view digits, size_t count, int base) {
  uint32_t value = 0;
  if (digits.size() < count || !ParseInteger(digits.substr(0, count), value, base)) return {};
  return value;
}

// One octet by its number in digits.
std::optional<size_t> AppendOctet(std::string_view digits, size_t count, int base,
                                  std::string& out) {
  const std::optional<uint32_t> octet = ReadDigits(digits, count, base);
  if (!octet || *octet > 0xFF) return std::nullopt;
  out.push_back(static_cast<char>(*octet));
  return count;
}

std::optional<size_t> AppendCharacter(std::string_view digits, size_t count, std::string& out) {
  const std::optional<uint32_t> character = ReadDigits(digits, count, 16);
  if (!character || !AppendUtf8(*character, out)) return std::nullopt;
  return count;
}

// The escape behind its backslash; its length without it.
std::optional<size_t> AppendUnslashed(std::string_view text, std::string& out) {
  if (text.empty()) return std::nullopt;
  const char letter = text.front();
  if (const size_t at = kLetters.find(letter); at != std::string_view::npos) {
    out.push_back(kMeanings[at]);
    return 1;
  }
  if (letter >= '0' && letter <= '7') return AppendOctet(text, 3, 8, out);
  std::optional<size_t> digits;
  if (letter == 'x') digits = AppendOctet(text.substr(1), 2, 16, out);
  if (letter == 'u') digits = AppendCharacter(text.substr(1), 4, out);
  if (letter == 'U') digits = AppendCharacter(text.substr(1), 8, out);
  if (!digits) return std::nullopt;
  return *digits + 1;
}

}  // namespace

std::optional<size_t> AppendGoEscape(std::string_view text, std::string& out) {
  const std::optional<size_t> length = AppendUnslashed(text.substr(1), out);
  if (!length) return std::nullopt;
  return *length + 1;
}

}  // namespace pharos
