#include "base/log/standard_output.h"

#include <gtest/gtest.h>

#include <string>

namespace pharos {
namespace {

TEST(HeldLogLines, FollowWhatWasPrintedMeanwhile) {
  testing::internal::CaptureStdout();
  {
    const HeldLogLines held(absl::Hours(1));
    WriteLogLineToStandardOutput("one\n");
    WriteLogLineToStandardOutput("two\n");
    WriteToStandardOutput("banner\n");
  }
  WriteLogLineToStandardOutput("three\n");
  EXPECT_EQ(testing::internal::GetCapturedStdout(), "banner\none\ntwo\nthree\n");
}

TEST(HeldLogLines, AreWrittenWhenThereAreTooMany) {
  const HeldLogLines held(absl::Hours(1));
  testing::internal::CaptureStdout();
  WriteLogLineToStandardOutput(std::string(HeldLogLines::kBytesMax, 'x'));
  EXPECT_EQ(testing::internal::GetCapturedStdout().size(), HeldLogLines::kBytesMax);
}

}  // namespace
}  // namespace pharos
