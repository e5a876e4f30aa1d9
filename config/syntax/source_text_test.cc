#include "config/syntax/source_text.h"

#include <gtest/gtest.h>

namespace pharos::agent {
namespace {

// NOLINTNEXTLINE(misc-unused-using-decls): the linter does not see a literal as a use.
using std::string_literals::operator""s;

TEST(DecodeSourceText, TakesWhatEditorsAndShellsWrite) {
  const struct {
    std::string_view shows;
    std::string given, want;
  } kRows[] = {
      {"nothing", "", ""},
      {"one octet", "{", "{"},
      {"UTF-8", "a = \"\u00fc\"\r\nb = 1\n", "a = \"\u00fc\"\r\nb = 1\n"},
      {"UTF-8 with a mark", "\xef\xbb\xbf{}", "{}"},
      {"UTF-16 of PowerShell", "\xff\xfe{\0}\0"s, "{}"},
      {"the other order", "\xfe\xff\0{\0}"s, "{}"},
      {"UTF-16 without a mark", "{\0\xfc\0}\0"s, "{\u00fc}"},
      {"the other order without a mark", "\0{\0\xfc\0}"s, "{\u00fc}"},
      {"a character beyond 16 bits", "\xff\xfe\x3d\xd8\x00\xde"s, "\U0001f600"},
      {"line ends of all kinds", "a\r\nb\rc\n\r\n", "a\r\nb\rc\n\r\n"},
  };
  for (const auto& row : kRows) {
    const auto got = DecodeSourceText(row.given);
    ASSERT_TRUE(got.ok()) << row.shows << ": " << got.status();
    EXPECT_EQ(*got, row.want) << row.shows;
  }
}

TEST(EndLinesInLf, ReplacesOnlyALoneCr) {
  std::string text = "a\r\nb\rc\n\r\n\r";
  EndLinesInLf(text);
  EXPECT_EQ(text, "a\r\nb\nc\n\r\n\n");
}

TEST(DecodeSourceText, SaysWhatItCannotRead) {
  const struct {
    std::string given, want;
  } kRows[] = {
      {"\xff\xfe{\0}"s,
       "the file is UTF-16 and ends in the middle of a character; save it as UTF-8"},
      {"\xff\xfe\x3d\xd8}\0"s,
       "the file is UTF-16 and contains an unpaired surrogate; save it as UTF-8"},
      {"\xff\xfe\0\0{\0\0\0"s, "the file is UTF-32; save it as UTF-8"},
  };
  for (const auto& row : kRows) {
    const auto got = DecodeSourceText(row.given);
    ASSERT_FALSE(got.ok()) << row.want;
    EXPECT_EQ(std::string(got.status().message()), row.want);
  }
}

}  // namespace
}  // namespace pharos::agent
