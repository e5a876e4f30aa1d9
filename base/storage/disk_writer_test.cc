#include "base/storage/disk_writer.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <latch>
#include <memory>

#include "base/log/fault.h"

namespace pharos {
namespace {

class DiskWriterTest : public testing::Test {
 protected:
  static constexpr absl::Duration kLong = absl::Minutes(10);

  static void Until(const std::function<bool()>& condition) {
    while (!condition()) absl::SleepFor(absl::Milliseconds(2));
  }

  static std::future<absl::Status> Submit(DiskWriter& writer, DiskWrite write) {
    const auto result = std::make_shared<std::promise<absl::Status>>();
    write.done = [result](const absl::Status& status) { result->set_value(status); };
    writer.Write(std::move(write));
    return result->get_future();
  }

  // Occupies the writer until `release_` is counted down.
  void Block(DiskWriter& writer) {
    writer.Write({.path = "/data/block", .run = [this] {
                    blocked_.count_down();
                    release_.wait();
                    return absl::OkStatus();
                  }});
    blocked_.wait();
  }

  DiskWrite Recording(const std::string& path, const std::string& text) {
    return {.path = path, .run = [this, text] {
              if (is_full_) return absl::ResourceExhaustedError("full");
              written_.push_back(text);
              return absl::OkStatus();
            }};
  }

  DiskWriterOptions options_ = {
      .retry_interval = kLong, .slow = kLong, .hanging = kLong, .wait_max = kLong};
  std::latch blocked_{1}, release_{1};
  std::atomic<bool> is_full_ = false;
  std::vector<std::string> written_;
};

TEST_F(DiskWriterTest, ANewerWriteReplacesAWaitingOne) {
  DiskWriter writer(options_);
  Block(writer);
  std::future<absl::Status> first = Submit(writer, Recording("/data/a", "a1"));
  writer.Write(Recording("/data/b", "b"));
  writer.Write(Recording("/data/a", "a2"));
  release_.count_down();
  EXPECT_TRUE(first.get().ok());
  EXPECT_THAT(written_, testing::ElementsAre("b", "a2"));
  EXPECT_EQ(writer.figures().queued_bytes, 0U);
}

TEST_F(DiskWriterTest, AFailedWriteIsAFaultUntilARetrySucceeds) {
  options_.retry_interval = absl::ZeroDuration();
  DiskWriter writer(options_);
  is_full_ = true;
  EXPECT_TRUE(absl::IsResourceExhausted(Submit(writer, Recording("/data/a", "a1")).get()));
  EXPECT_FALSE(Submit(writer, Recording("/data/a", "a2")).get().ok());
  EXPECT_EQ(CurrentFaults()[FaultKind::kChangesNotStored], "full");
  is_full_ = false;
  Until([&] { return writer.figures().queued == 0; });
  EXPECT_THAT(written_, testing::ElementsAre("a2"));
  EXPECT_FALSE(CurrentFaults().contains(FaultKind::kChangesNotStored));
}

TEST_F(DiskWriterTest, FlushRetriesWhatIsRepeatable) {
  DiskWriter writer(options_);
  is_full_ = true;
  DiskWrite once = Recording("/data/b", "b");
  once.is_repeatable = false;
  writer.Write(once);
  writer.Write(Recording("/data/a", "a"));
  EXPECT_FALSE(writer.Flush(kLong).ok());
  EXPECT_TRUE(writer.IsWaiting("/data/a"));
  is_full_ = false;
  EXPECT_TRUE(writer.Flush(kLong).ok());
  EXPECT_THAT(written_, testing::ElementsAre("a"));
}

TEST_F(DiskWriterTest, AHangingDiskEndsWaitsButKeepsWrites) {
  options_.hanging = absl::Milliseconds(1);
  DiskWriter writer(options_);
  Block(writer);
  EXPECT_TRUE(absl::IsDeadlineExceeded(Submit(writer, Recording("/data/a", "a")).get()));
  EXPECT_THAT(CurrentFaults()[FaultKind::kDiskSlow],
              testing::HasSubstr("in /data has not finished"));
  EXPECT_FALSE(writer.Flush(kLong).ok());
  release_.count_down();
  Until([&] {
    return writer.figures().queued == 0 && !CurrentFaults().contains(FaultKind::kDiskSlow);
  });
  EXPECT_THAT(written_, testing::ElementsAre("a"));
}

TEST_F(DiskWriterTest, TheQueueHasALimit) {
  options_.queued_bytes_max = 10'000;
  DiskWriter writer(options_);
  Block(writer);
  DiskWrite large = Recording("/data/a", "a");
  large.bytes = 10'000;
  EXPECT_TRUE(absl::IsAborted(Submit(writer, large).get()));
  EXPECT_EQ(writer.figures().dropped, 1U);
  release_.count_down();
}

TEST_F(DiskWriterTest, SlowProbesAfterAnotherThreadsOperationAreAFault) {
  options_.slow = absl::ZeroDuration();
  std::atomic<int> probes = 0;
  options_.probe = [&probes](const std::string&) { ++probes; };
  DiskWriter writer(options_);
  {
    const DiskOperation operation("/data/raft", writer);
    Until([&] { return writer.OldestOperation() > absl::ZeroDuration(); });
  }
  Until([] { return CurrentFaults().contains(FaultKind::kDiskSlow); });
  EXPECT_EQ(probes, options_.slow_probes);
  EXPECT_THAT(CurrentFaults()[FaultKind::kDiskSlow], testing::HasSubstr("fsync in /data/raft"));
}

}  // namespace
}  // namespace pharos
