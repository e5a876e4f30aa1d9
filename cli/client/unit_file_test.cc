#include "cli/client/unit_file.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace pharos::agent {
namespace {

TEST(ParseUnitFile, ReadsAsSystemdDoes) {
  const struct {
    std::string shows, text, want;
  } kRows[] = {
      {"sections", "A=1\n [S] \nB=2\n[T]\nB=\n", "A=1|[S]B=2|[T]B=|"},
      {"blanks and CRLF", "\tA = b = c \r\n", "A=b = c|"},
      {"comments in any encoding", "#A=1\n ;\xe9=2\nA=3 # kept\n#A=4", "A=3 # kept|"},
      {"a continued line", "A=1\\\r\n2\\\n3\n", "A=1 2 3|"},
      {"a comment inside it", "A=1\\\n# no\n2\n", "A=1 2|"},
      {"a comment is not continued", "# a \\\nA=1\n", "A=1|"},
      {"an empty line ends it", "A=1\\\n\nB=2\n", "A=1|B=2|"},
      {"so does the end of the file", "A=1\\", "A=1|"},
      {"an escaped backslash", "A=1\\\\\nB=2\n", "A=1\\\\|B=2|"},
      {"no assignment", "words\n\\\n", ""},
  };
  for (const auto& row : kRows) {
    std::string found;
    for (const auto& [section, key, value] : ParseUnitFile(row.text))
      absl::StrAppend(&found, section, key, "=", value, "|");
    EXPECT_EQ(found, row.want) << row.shows;
  }
}

}  // namespace
}  // namespace pharos::agent
