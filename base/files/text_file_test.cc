#include "base/files/text_file.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

// NOLINTNEXTLINE(misc-unused-using-decls): the linter does not see a literal as a use.
using std::string_literals::operator""s;

TEST(DecodeText, ReadsUtf8AndUtf16WithAMark) {
  const struct {
    std::string_view shows;
    std::string given, want;
  } kRows[] = {
      {"nothing", "", ""},
      {"one byte", "{", "{"},
      {"UTF-8", "a = \"\u00fc\"\r\nb = 1\n", "a = \"\u00fc\"\r\nb = 1\n"},
      {"UTF-8 with a mark", "\xef\xbb\xbf{}", "{}"},
      {"only a mark", "\xff\xfe", ""},
      {"UTF-16 of PowerShell", "\xff\xfe{\0\xfc\0}\0"s, "{\u00fc}"},
      {"big-endian UTF-16", "\xfe\xff\0{\0\xfc\0}"s, "{\u00fc}"},
      {"a converted file with two marks", "\xff\xfe\xff\xfe{\0"s, "{"},
      {"a later mark is text", "\ufeffa\n\ufeffb", "a\n\ufeffb"},
      {"a character beyond 16 bits", "\xff\xfe\x3d\xd8\x00\xde"s, "\U0001f600"},
      {"line ends of all kinds", "a\r\nb\rc\n\r\n", "a\r\nb\rc\n\r\n"},
  };
  for (const auto& row : kRows) {
    const auto got = DecodeText(row.given, "f");
    ASSERT_TRUE(got.ok()) << row.shows << ": " << got.status();
    EXPECT_EQ(*got, row.want) << row.shows;
  }
}

TEST(DecodeText, NamesTheFileThePositionAndTheCause) {
  const std::string expected = "; expected UTF-8, or UTF-16 with a byte order mark";
  const struct {
    std::string_view shows;
    std::string given, want;
  } kRows[] = {
      {"Latin-1", "a\n# f\xfcr", "f:2:4: invalid UTF-8 byte" + expected},
      {"a surrogate in UTF-8", "\xed\xa0\x80", "f:1:1: invalid UTF-8 byte" + expected},
      {"UTF-16 without a mark", "{\0}\0"s, "f:1:2: NUL byte" + expected},
      {"big-endian UTF-16 without a mark", "\0{\0}"s, "f:1:1: NUL byte" + expected},
      {"padding", "{}\n\0\0"s, "f:2:1: NUL byte" + expected},
      {"a NUL in UTF-16", "\xff\xfe{\0\0\0"s, "f:1:2: NUL byte" + expected},
      {"half a unit", "\xff\xfe\n\0}"s,
       "f:2:1: UTF-16 ends within a character; save the file as UTF-8"},
      {"a high surrogate", "\xff\xfe\n\0\x3d\xd8}\0"s,
       "f:2:1: unpaired surrogate in UTF-16; save the file as UTF-8"},
      {"a low surrogate", "\xff\xfe\x00\xde"s,
       "f:1:1: unpaired surrogate in UTF-16; save the file as UTF-8"},
      {"UTF-32", "\xff\xfe\0\0{\0\0\0"s, "f:1:1: the file is UTF-32; save it as UTF-8"},
      {"big-endian UTF-32", "\0\0\xfe\xff\0\0\0{"s, "f:1:1: the file is UTF-32; save it as UTF-8"},
  };
  for (const auto& row : kRows) {
    EXPECT_EQ(DecodeText(row.given, "f").status(), absl::InvalidArgumentError(row.want))
        << row.shows;
  }
}

}  // namespace
}  // namespace pharos
