#include "base/text/terminal_text.h"

#include <gtest/gtest.h>

namespace pharos {
namespace {

TEST(EscapeLine, ShowsWhatATerminalWouldObey) {
  const struct {
    std::string_view shows, text, want;
  } kRows[] = {
      {"other scripts stay", "grüß 日本 שלום\u200f", "grüß 日本 שלום\u200f"},
      {"joined emoji stay", "👩\u200d💻", "👩\u200d💻"},
      {"backslashes stay", "a\\b", "a\\b"},
      {"C0", "\x1b[2J\a\b", R"(\x1b[2J\x07\x08)"},
      {"NUL", {"a\0b", 3}, R"(a\x00b)"},
      {"layout", "a\r\n\tb", R"(a\r\n\tb)"},
      {"DEL and C1, as JSON spells them", "\x7f\xc2\x9b", R"(\u007f\u009b)"},
      {"an override and its end", "\u202eab\u202c", R"(\u202eab\u202c)"},
      {"an isolate and its end", "\u2066ab\u2069", R"(\u2066ab\u2069)"},
      {"a line separator", "\u2028", R"(\u2028)"},
      {"C1 as one byte", "\x9b", R"(\x9b)"},
      {"an overlong ESC", "\xc0\x9b", R"(\xc0\x9b)"},
      {"a character that is cut short hides nothing", "\xe2\x1b", R"(\xe2\x1b)"},
  };
  for (const auto& row : kRows) EXPECT_EQ(EscapeLine(row.text), row.want) << row.shows;
}

TEST(EscapeLines, KeepsOnlyNewlinesAndTabs) {
  EXPECT_EQ(EscapeLines("a\tb\r\n\v"), "a\tb\\r\n\\x0b");
}

}  // namespace
}  // namespace pharos
