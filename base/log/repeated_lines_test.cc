#include "base/log/repeated_lines.h"

#include <gtest/gtest.h>

#include "absl/strings/str_cat.h"

namespace pharos {
namespace {

constexpr int kWarn = 3, kInfo = 2;
const MonotonicTime kStart = MonotonicTime() + absl::Seconds(1'000'000);

std::vector<std::string> Take(RepeatedLines& lines, const std::string& component,
                              const std::string& message, int seconds, int level = kWarn) {
  std::vector<std::string> written;
  for (const auto& line :
       lines.Take({level, component, message}, level == kWarn, kStart + absl::Seconds(seconds))) {
    written.push_back(absl::StrCat(line.component, ": ", line.message));
  }
  return written;
}

using Written = std::vector<std::string>;

TEST(RepeatedLines, OneThatRepeatsComesOnceAMinuteWithItsCount) {
  RepeatedLines lines;
  EXPECT_EQ(Take(lines, "a", "no", 0), Written{"a: no"});
  for (int i = 1; i < 60; ++i) EXPECT_EQ(Take(lines, "a", "no", i), Written{});
  EXPECT_EQ(Take(lines, "a", "no", 60), Written{"a: no (60 more times in 60 s)"});
  EXPECT_EQ(Take(lines, "a", "no", 61), Written{});
}

TEST(RepeatedLines, NoneHidesAnother) {
  RepeatedLines lines;
  EXPECT_EQ(Take(lines, "a", "10.0.0.1 is silent", 0).size(), 1u);
  EXPECT_EQ(Take(lines, "a", "10.0.0.2 is silent", 0).size(), 1u);
  EXPECT_EQ(Take(lines, "b", "10.0.0.1 is silent", 0).size(), 1u);
  EXPECT_EQ(Take(lines, "a", "10.0.0.1 is silent", 1).size(), 0u);
}

TEST(RepeatedLines, WhatWasOverIsSaidAgain) {
  RepeatedLines lines;
  Take(lines, "agent", "web is critical", 0);
  Take(lines, "agent", "web is critical", 1);
  EXPECT_EQ(Take(lines, "dns", "started", 2, kInfo), Written{"dns: started"});
  EXPECT_EQ(Take(lines, "agent", "web is passing", 3, kInfo),
            (Written{"agent: web is critical (1 more time in 3 s)", "agent: web is passing"}));
  EXPECT_EQ(Take(lines, "agent", "web is critical", 4), Written{"agent: web is critical"});
}

TEST(RepeatedLines, WhatWasHeldBackIsToldByTheNextLineOfAnyone) {
  RepeatedLines lines;
  Take(lines, "a", "no", 0);
  Take(lines, "a", "no", 1);
  EXPECT_EQ(Take(lines, "b", "yes", 70, kInfo), (Written{"a: no (1 more time in 70 s)", "b: yes"}));
  EXPECT_EQ(Take(lines, "a", "no", 80), Written{"a: no"});
}

TEST(RepeatedLines, ManyDifferentOnesTakeNoRoom) {
  RepeatedLines lines;
  Take(lines, "a", "first", 0);
  Take(lines, "a", "first", 0);
  Written told;
  for (size_t i = 0; i < RepeatedLines::kLinesMax; ++i) {
    for (const auto& line : Take(lines, "a", absl::StrCat(i), 1)) told.push_back(line);
  }
  EXPECT_EQ(told[told.size() - 2], "a: first (1 more time in 1 s)");
}

}  // namespace
}  // namespace pharos
