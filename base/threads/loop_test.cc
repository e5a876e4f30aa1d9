#include "base/threads/loop.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>
#include <optional>
#include <thread>
#include <vector>

#include "absl/time/clock.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/loop_meter.h"
#include "base/times.h"

namespace pharos {
namespace {

TEST(LoopMeter, CountsCallbacksButNotTheWaitForThem) {
  Loop loop("test", Loop::Visits::kAllowed);
  std::optional<LoopMeter> meter;
  std::optional<LoopTimer> timer;
  absl::Duration longest;
  std::latch read(1);
  const MonotonicTime start = MonotonicTime::Now();
  loop.PostAndWait([&] {
    meter.emplace(loop);
    absl::SleepFor(absl::Milliseconds(30));
    uv_update_time(loop.uv());
    timer.emplace(loop.uv()).Once(absl::Seconds(1), [&] {
      longest = meter->longest();
      read.count_down();
    });
  });
  read.wait();
  EXPECT_GE(longest, absl::Milliseconds(30));
  EXPECT_LT(longest, MonotonicTime::Now() - start - absl::Milliseconds(100));
  loop.Stop([&] {
    meter.reset();
    timer.reset();
  });
}

TEST(Loop, RunsWorkInTheOrderPostedOnItsOwnThread) {
  Loop loop("test");
  std::vector<int> order;
  bool own_thread = false;
  for (int i = 0; i < 100; ++i) loop.Post([&order, i] { order.push_back(i); });
  loop.PostAndWait([&] { own_thread = loop.IsCurrentThread(); });
  EXPECT_TRUE(own_thread);
  ASSERT_EQ(order.size(), 100u);
  EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
}

TEST(Loop, RunsAllThatManyThreadsPostAtOnce) {
  constexpr ptrdiff_t kThreads = 4, kPosts = 2000;
  Loop loop("test");
  std::latch done(kThreads * kPosts);
  std::vector<std::thread> posters;
  posters.reserve(kThreads);
  for (int i = 0; i < kThreads; ++i) {
    posters.emplace_back([&] {
      // Waits now and then, so that the loop falls asleep and has to be woken again.
      for (int j = 0; j < kPosts; ++j) {
        loop.Post([&] { done.count_down(); });
        if (j % 50 == 0) loop.PostAndWait([] {});
      }
    });
  }
  done.wait();
  for (std::thread& poster : posters) poster.join();
}

TEST(Loop, StopRunsWhatWasPostedAndNothingLater) {
  Loop loop("test");
  std::atomic<int> ran{0};
  // Work that posts more work on its way out is still served.
  loop.Post([&] { loop.Post([&] { ++ran; }); });
  loop.Stop();
  EXPECT_EQ(ran, 1);
  EXPECT_FALSE(loop.Post([&] { ++ran; }));
  EXPECT_EQ(ran, 1);
}

// Tries until the loop is idle.
void Visit(Loop& loop, const std::function<void()>& work) {
  for (;; std::this_thread::yield()) {
    if (const LoopVisit visit(loop); visit) return work();
  }
}

TEST(LoopVisit, IsRefusedByALoopThatIsBusyOrHasAVisitorOrAllowsNone) {
  Loop loop("test", Loop::Visits::kAllowed), closed("closed");
  loop.PostAndWait([&] { EXPECT_FALSE(LoopVisit(loop)); });
  Visit(loop, [&] { EXPECT_FALSE(LoopVisit(loop)); });
  closed.PostAndWait([] {});
  EXPECT_FALSE(LoopVisit(closed));
  loop.Stop();
  EXPECT_FALSE(LoopVisit(loop));
  EXPECT_FALSE(loop.Dispatch([] { ADD_FAILURE(); }));
}

TEST(LoopVisit, MakesTheVisitorTheOnlyOwnerUntilItLeaves) {
  Loop loop("test", Loop::Visits::kAllowed), other("other");
  loop.PostAndWait([&] { EXPECT_TRUE(loop.IsOwner()); });
  EXPECT_FALSE(loop.IsOwner());
  Visit(loop, [&] {
    EXPECT_TRUE(loop.IsOwner());
    EXPECT_FALSE(loop.IsCurrentThread());
    other.PostAndWait([&] { EXPECT_FALSE(loop.IsOwner()); });
  });
  EXPECT_FALSE(loop.IsOwner());
  loop.PostAndWait([&] { EXPECT_TRUE(loop.IsOwner()); });
  loop.Suspend();
  EXPECT_TRUE(loop.IsOwner());
  loop.Resume();
  loop.PostAndWait([&] { EXPECT_TRUE(loop.IsOwner()); });
  EXPECT_FALSE(loop.IsOwner());
  loop.Stop();
  EXPECT_TRUE(loop.IsOwner());
}

TEST(LoopTimerDeathTest, AbortsIfAnotherThreadSetsIt) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto set_from_outside = [] {
    Loop loop("test");
    std::optional<LoopTimer> timer;
    loop.PostAndWait([&] { timer.emplace(loop.uv()); });
    timer->Once(absl::Hours(1), [] {});
  };
  EXPECT_DEATH(set_from_outside(), "IsOwner");
}

TEST(LoopVisit, ATimerThatAVisitorStartsWakesTheLoop) {
  Loop loop("test", Loop::Visits::kAllowed);
  std::optional<LoopTimer> timer;
  for (int i = 0; i < 3; ++i) {
    std::latch fired(1);
    Visit(loop, [&] {
      if (!timer) timer.emplace(loop.uv());
      timer->Once(absl::Milliseconds(i), [&] {
        EXPECT_TRUE(loop.IsCurrentThread());
        fired.count_down();
      });
    });
    fired.wait();
    loop.PostAndWait([] {});
  }
  loop.Stop([&] { timer.reset(); });
}

TEST(LoopVisit, DispatchedWorkRunsAloneAndInTheOrderOfEachThread) {
  constexpr size_t kThreads = 3, kCalls = 3000;
  Loop loop("test", Loop::Visits::kAllowed);
  std::vector<size_t> done(kThreads);
  size_t total = 0;
  std::vector<std::jthread> callers;
  callers.reserve(kThreads);
  for (size_t& own : done) {
    callers.emplace_back([&] {
      for (size_t i = 0; i < kCalls; ++i) {
        const auto work = [&, i] {
          EXPECT_EQ(own++, i);
          ++total;
        };
        i % 7 == 0 ? loop.Post(work) : loop.Dispatch(work);
        if (i % 10 == 0) Visit(loop, [] {});
      }
    });
  }
  callers.clear();
  loop.Stop();
  EXPECT_EQ(total, kThreads * kCalls);
}

TEST(LoopMailbox, DispatchesOnlyShortWorkOnTheCallingThreadAndNoneOnceClosed) {
  Loop loop("test", Loop::Visits::kAllowed);
  const auto mailbox = std::make_shared<LoopMailbox>(loop);
  const auto runs_on_loop = [&](bool is_short) {
    bool is_on_loop = false;
    Visit(loop, [] {});
    EXPECT_TRUE(LoopMailbox::Dispatch(
        mailbox, [&] { is_on_loop = loop.IsCurrentThread(); }, [is_short] { return is_short; }));
    loop.PostAndWait([] {});
    return is_on_loop;
  };
  EXPECT_TRUE(runs_on_loop(false));
  EXPECT_FALSE(runs_on_loop(true));
  mailbox->Close();
  EXPECT_FALSE(LoopMailbox::Dispatch(mailbox, [] { ADD_FAILURE(); }));
}

TEST(LoopTimer, FiresWhileWorkPostsMoreWork) {
  Loop loop("test");
  std::unique_ptr<LoopTimer> timer;
  std::latch done(1);
  bool fired = false;
  std::function<void()> again = [&] {
    if (fired) return done.count_down();
    loop.Post(again);
  };
  loop.Post([&] {
    timer = std::make_unique<LoopTimer>(loop.uv());
    timer->Once(absl::Milliseconds(1), [&] { fired = true; });
    again();
  });
  done.wait();
  loop.PostAndWait([&] { timer.reset(); });
}

TEST(LoopTimer, FiresUntilItIsCancelledOrGone) {
  Loop loop("test");
  std::unique_ptr<LoopTimer> every, once, never;
  std::latch done(1);
  int ticks = 0;
  loop.Post([&] {
    every = std::make_unique<LoopTimer>(loop.uv());
    once = std::make_unique<LoopTimer>(loop.uv());
    never = std::make_unique<LoopTimer>(loop.uv());
    never->Once(absl::ZeroDuration(), [&] { ticks = 1000; });
    never->Cancel();
    every->Every(absl::Milliseconds(1), [&] {
      if (++ticks < 3) return;
      every->Cancel();
      once->Once(absl::ZeroDuration(), [&] { done.count_down(); });
    });
  });
  done.wait();
  loop.PostAndWait([&] {
    every.reset();
    once.reset();
    never.reset();
  });
  loop.Stop();
  EXPECT_EQ(ticks, 3);
}

}  // namespace
}  // namespace pharos
