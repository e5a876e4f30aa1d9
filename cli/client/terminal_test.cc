#include "cli/client/terminal.h"

#include <gtest/gtest.h>

#include <sstream>

#include "cli/client/api_command.h"

namespace pharos::agent {
namespace {

TEST(TerminalBuffer, RecognizesCharactersThatArriveByteByByte) {
  std::ostringstream screen;
  TerminalBuffer buffer(screen.rdbuf());
  std::ostream out(&buffer);
  for (const char c : std::string_view("ü💻\xc2\x9b\xe2\x80\n")) out.put(c).flush();
  EXPECT_EQ(screen.str(), "ü💻\\u009b\\xe2\\x80\n");
}

TEST(TerminalBuffer, KeepsTextInItsRowWhileAPipeGetsTheBytes) {
  const auto print = [](std::ostream& out) {
    out << FormatTable({{"a\nb", "1"}, {"c", "2"}}) << FormatProse({{"Why:", "d\te"}});
    PrintLine(out, "f\n", 3);
    Verbatim(out) << "\x1b";
  };
  std::ostringstream screen, piped;
  TerminalBuffer buffer(screen.rdbuf());
  std::ostream terminal(&buffer);
  print(terminal);
  print(piped);
  EXPECT_EQ(screen.str(), "a\\nb  1\nc     2\nWhy:  d\\te\nf\\n3\n\x1b");
  EXPECT_EQ(piped.str(), "a\nb  1\nc    2\nWhy:  d\te\nf\n3\n\x1b");
}

}  // namespace
}  // namespace pharos::agent
