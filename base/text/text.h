// Tests and conversions of ASCII text that several formats share.
#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string_view>

#include <charconv>
#include "absl/strings/ascii.h"

namespace pharos {

template <typename T>
bool IsOneOf(const T& value, std::initializer_list<std::type_identity_t<T>> choices) {
  return std::ranges::find(choices, value) != choices.end();
}

// Whether `text` has only letters, digits and characters of `others`. True if it is empty.
inline bool IsAlphanumericOr(std::string_view others, std::string_view text) {
  return std::ranges::all_of(text, [others](char c) {
    return absl::ascii_isalnum(c) || others.find(c) != std::string_view::npos;
  });
}

inline bool HasControls(std::string_view text) {
  return std::ranges::any_of(text, absl::ascii_iscntrl);
}

// 8-4-4-4-12 hexadecimal digits, in either case.
inline bool IsUuid(std::string_view text) {
  return std::ranges::equal(
      text, std::string_view("xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx"),
      [](char c, char form) { return form == '-' ? c == '-' : absl::ascii_isxdigit(c); });
}

inline std::optional<uint8_t> HexDigit(char c) {
  if (!absl::ascii_isxdigit(c)) return std::nullopt;
  return absl::ascii_isdigit(c) ? c - '0' : absl::ascii_tolower(c) - 'a' + 10;
}

// As Go's strconv.ParseBool, which Consul uses for flags, query parameters and filters.
inline std::optional<bool> ParseBool(std::string_view text) {
  if (IsOneOf(text, {"1", "t", "T", "true", "TRUE", "True"})) return true;
  if (IsOneOf(text, {"0", "f", "F", "false", "FALSE", "False"})) return false;
  return std::nullopt;
}

// Whether all of `text` is an integer that fits `value`. Blanks and a plus sign are refused.
template <typename Integer>
bool ParseInteger(std::string_view text, Integer& value, int base = 10) {
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value, base);
  return error == std::errc() && end == text.data() + text.size();
}

inline std::string_view TrimSpace(std::string_view text) {
  const absl::string_view trimmed = absl::StripAsciiWhitespace({text.data(), text.size()});
  return {trimmed.data(), trimmed.size()};
}

// FNV-1a. Unlike absl::Hash it is the same in every process and version, and it is stored.
inline uint64_t StableHash(std::string_view text) {
  uint64_t hash = 0xcbf29ce484222325;
  for (const char c : text) hash = (hash ^ static_cast<uint8_t>(c)) * 0x100000001b3;
  return hash;
}

}  // namespace pharos
