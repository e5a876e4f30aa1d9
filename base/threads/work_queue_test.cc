#include "base/threads/work_queue.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <latch>
#include <vector>

namespace pharos {
namespace {

TEST(WorkQueue, StopWaitsForDueWorkInOrderAndDropsTheRest) {
  WorkQueue queue;
  std::vector<int> done;
  queue.Post([&done] { done.push_back(-1); }, absl::Hours(1));
  for (int i = 0; i < 1000; ++i) queue.Post([&done, i] { done.push_back(i); });
  queue.Stop();
  EXPECT_FALSE(queue.Post([&done] { done.push_back(-1); }));
  queue.PostAndWait([&done] { done.push_back(-1); });
  EXPECT_EQ(done.size(), 1000U);
  EXPECT_TRUE(std::ranges::is_sorted(done));
}

TEST(WorkQueue, SpareThreadsTakeWorkAndLeaveOneToWaitForDelayedWork) {
  std::array<WorkQueue, 6> queues;
  for (int round = 0; round < 200; ++round) {
    // All of them block until the delayed one has run.
    std::latch all(queues.size());
    queues[0].Post([&all] { all.arrive_and_wait(); }, absl::Microseconds(round));
    for (size_t i = 1; i < queues.size(); ++i) queues[i].Post([&all] { all.arrive_and_wait(); });
    all.wait();
    for (WorkQueue& queue : queues) queue.PostAndWait([] {});
  }
  EXPECT_LE(ReadThreadPool().threads, 4 * queues.size());
}

TEST(WorkQueue, DelayedWorkDoesNotRunEarly) {
  std::latch ran(1);
  WorkQueue queue;
  const MonotonicTime start = MonotonicTime::Now();
  queue.Post([&ran] { ran.count_down(); }, absl::Milliseconds(20));
  queue.PostAndWait([] {});
  ran.wait();
  EXPECT_GE(MonotonicTime::Now() - start, absl::Milliseconds(20));
}

TEST(WorkQueue, DelayedWorkOccupiesNoThread) {
  const size_t before = ReadThreadPool().threads;
  std::array<WorkQueue, 50> queues;
  for (WorkQueue& queue : queues) queue.Post([] { ADD_FAILURE(); }, absl::Hours(1));
  EXPECT_LE(ReadThreadPool().threads, before + 1);
}

TEST(WorkQueue, DelayedWorkRunsWhileOtherWorkBlocks) {
  std::latch released(1);
  bool has_finished = false;
  WorkQueue blocked, timer;
  timer.Post([&] { released.count_down(); }, absl::Milliseconds(20));
  blocked.PostAndWait([&] {
    released.wait();
    has_finished = true;
  });
  EXPECT_TRUE(has_finished);
}

TEST(WorkQueue, BlockedWorkDoesNotDelayOtherQueues) {
  std::latch all_run(20);
  std::atomic<int> finished = 0;
  std::array<WorkQueue, 20> queues;
  for (WorkQueue& queue : queues) {
    queue.Post([&] {
      all_run.arrive_and_wait();
      ++finished;
    });
  }
  for (WorkQueue& queue : queues) queue.Stop();
  EXPECT_EQ(finished, 20);
}

}  // namespace
}  // namespace pharos
