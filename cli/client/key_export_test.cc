#include "cli/client/key_export.h"

#include <gmock/gmock.h>
#include <utility>

#include "base/files/text_file.h"

namespace pharos::agent {
namespace {

TEST(ParseKeyExport, ReadsEntriesHoweverTheFileWasSaved) {
  const std::string text =
      "[\r\n{\"key\": \"a\", \"flags\": 2, \"value\": \"eA==\"},\r\n{\"Key\": \"b\"}]\r\n";
  std::string utf16 = "\xFF\xFE";
  for (const char c : text) utf16 += {c, '\0'};
  for (const std::string& saved : {text, "\xEF\xBB\xBF" + text, utf16}) {
    const absl::StatusOr<std::vector<KeyEntry>> entries =
        ParseKeyExport(DecodeText(saved, "f").value());
    ASSERT_TRUE(entries.ok()) << entries.status();
    ASSERT_EQ(entries->size(), 2U);
    EXPECT_EQ((*entries)[0].value, "x");
    EXPECT_EQ((*entries)[0].flags, 2U);
    EXPECT_EQ((*entries)[1].key, "b");
  }
}

TEST(ParseKeyExport, GivesTheLineAndColumnOfAnError) {
  const std::pair<const char*, const char*> kRows[] = {
      {"", "line 1, column 1: expected a JSON list"},
      {"\n {}", "line 2, column 2: expected a JSON list"},
      {"[\n {\"key\": \"\xC3\xA9\" x}]", "line 2, column 14: invalid JSON"},
      {"[{\"key\": \"a\"},\n]", "line 2, column 1: invalid JSON"},
      {"[{\"key\": \"a\"},\n  {\"key\": \"b\",\n\"value\": \"!\"}]",
       "line 2, column 3: entry 2 is invalid"},
      {"[{\"key\": \"a\"},\n[[]]]", "line 2, column 1: entry 2 is invalid"},
      {"[{\"key\": \"a\"},\n{", "line 2, column 1: the text ends here"},
  };
  for (const auto& [text, error] : kRows) {
    EXPECT_THAT(std::string(ParseKeyExport(text).status().message()), testing::HasSubstr(error))
        << text;
  }
}

}  // namespace
}  // namespace pharos::agent
