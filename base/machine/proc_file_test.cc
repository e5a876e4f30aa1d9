#include "base/machine/proc_file.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <sstream>

#include "absl/strings/str_cat.h"

namespace pharos {
namespace {

TEST(KeyedLines, HaveTheFirstValueOfEachKey) {
  const struct {
    std::string shows, text;
    char separator;
    std::string value;
    uint64_t number;
  } kRows[] = {
      {"a unit", "Other: 1\nKey:\t   12 kB\n", ':', "12 kB", 12},
      {"several numbers", "Key:\t0\t5\t6", ':', "0\t5\t6", 0},
      {"a padded key, twice", "Key\t: a: b\nKey\t: c\n", ':', "a: b", 7},
      {"quotes", "Key=\"12\"\n", '=', "12", 12},
      {"a process that is named like a key", "Name:\tKey: 1\nKey:\t2\n", ':', "2", 2},
      {"a number that is too large", "Key: 18446744073709551616", ':', "18446744073709551616", 7},
      {"no such key", "Keys: 1\n", ':', "", 7},
  };
  for (const auto& row : kRows) {
    std::istringstream text(row.text);
    KeyedLines lines = ParseKeyedLines(text, row.separator);
    EXPECT_EQ(LeadingNumber(lines, "Key", 7), row.number) << row.shows;
    EXPECT_EQ(lines["Key"], row.value) << row.shows;
  }
}

TEST(ProcessStat, IsReadWhateverTheName) {
  const std::string rest = " 2 3 4 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 99 0\n";
  const struct {
    std::string shows, text, want;
  } kRows[] = {
      {"a plain name", "1 (a) S" + rest, "0 2 4 99"},
      {"a zombie", "1 (a) Z" + rest, "1 2 4 99"},
      {"a name that looks like fields", "1 (a) Z 7 7\n(\xff) S" + rest, "0 2 4 99"},
      {"too few fields", "1 (a) S 2 3 4", ""},
      {"no name", "S" + rest, ""},
      {"a process that has gone", "", ""},
  };
  for (const auto& row : kRows) {
    const std::optional<ProcessStat> stat = ParseProcessStat(row.text);
    EXPECT_EQ(stat ? absl::StrCat(stat->is_zombie ? "1 " : "0 ", stat->parent, " ", stat->session,
                                  " ", stat->start_ticks)
                   : "",
              row.want)
        << row.shows;
  }
}

TEST(ProcFiles, DescribeThisProcess) {
  EXPECT_EQ(LeadingNumber(ReadKeyedLines("/proc/self/status"), "Uid", UINT64_MAX), getuid());
  EXPECT_GT(ReadProcessStat("self").value_or(ProcessStat()).start_ticks, 0);
  EXPECT_FALSE(ReadProcessStat("0"));
  EXPECT_TRUE(ReadKeyedLines("/proc/0/status").empty());
}

}  // namespace
}  // namespace pharos
