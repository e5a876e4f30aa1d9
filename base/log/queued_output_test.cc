#include "base/log/queued_output.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <array>
#include <string>

#include "absl/strings/str_format.h"

namespace pharos {
namespace {

TEST(QueuedOutput, KeepsTheOrderAndSaysWhatAReaderMissed) {
  std::array<int, 2> ends{};
  ASSERT_EQ(pipe(ends.data()), 0);
  {
    constexpr int kLines = 5000;
    QueuedOutput output(ends[1], 100'000);
    for (int i = 0; i < kLines; ++i) output.Write(absl::StrFormat("%099d\n", i));
    EXPECT_FALSE(output.Flush(absl::ZeroDuration()));
    const uint64_t dropped = output.dropped_lines();
    EXPECT_GT(dropped, 0);

    std::string want, got;
    for (uint64_t i = 0; i < kLines - dropped; ++i) absl::StrAppendFormat(&want, "%099d\n", i);
    absl::StrAppendFormat(
        &want, "==> %d log lines were dropped: standard output was not being read\n", dropped);
    std::array<char, 4096> buffer{};
    while (got.size() < want.size()) {
      const ssize_t count = read(ends[0], buffer.data(), buffer.size());
      ASSERT_GT(count, 0);
      got.append(buffer.data(), static_cast<size_t>(count));
    }
    EXPECT_TRUE(got == want);
    EXPECT_TRUE(output.Flush(absl::Seconds(10)));
  }
  for (const int end : ends) close(end);
}

}  // namespace
}  // namespace pharos
