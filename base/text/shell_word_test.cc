#include "base/text/shell_word.h"

#include <gtest/gtest.h>

#include "base/machine/program_output.h"
#include "base/text/terminal_text.h"

namespace pharos {
namespace {

TEST(ShellWord, IsReadBackAsOneWord) {
  for (const std::string text : {"", "a b", "it's", "$(echo x)`echo y`;*", "~", "#", "a\\n", "grüß",
                                 "a\nb", "a\n\n", "\n", "-\x1b[2J'%s\\", "caf\xe9", "\t1"}) {
    const std::string script = "printf '<%s>' " + ShellWord(text) + " end";
    const absl::StatusOr<std::string> printed = RunForOutput({"sh", {"sh", "-c", script}, {}});
    EXPECT_EQ(printed.value_or("an error"), "<" + text + "><end>") << script;
  }
}

TEST(ShellWord, CanBeCopiedFromATerminal) {
  const std::string word = ShellWord("a\n\x1b\xe9");
  EXPECT_EQ(EscapeLine(word), word);
}

TEST(ShellPath, LeavesAPlainPathAndIsNeverAnOption) {
  EXPECT_EQ(ShellPath("/etc/pharos.d/a-b_c"), "/etc/pharos.d/a-b_c");
  EXPECT_EQ(ShellPath("-rf"), "./-rf");
  EXPECT_EQ(ShellPath("-r f"), "'./-r f'");
}

}  // namespace
}  // namespace pharos
