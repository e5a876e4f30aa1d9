#include "base/text/utf8.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(ToUtf8, ReplacesInvalidBytesAndCutsBetweenCharacters) {
  const struct {
    std::string_view shows, text;
    size_t bytes_max;
    std::string_view want;
  } kRows[] = {
      {"valid text is unchanged", "grüß dich", 100, "grüß dich"},
      {"Latin-1", "f\xFCr", 100, "f\uFFFDr"},
      {"a character that is cut short", "a\xC3", 100, "a\uFFFD"},
      {"a surrogate", "\xED\xA0\x80", 100, "\uFFFD\uFFFD\uFFFD"},
      {"the limit falls inside a character", "aüb", 2, "a"},
      {"the limit counts the replacements", "\xFC\xFC", 5, "\uFFFD"},
  };
  for (const auto& row : kRows) EXPECT_EQ(ToUtf8(row.text, row.bytes_max), row.want) << row.shows;
}

}  // namespace
}  // namespace pharos
