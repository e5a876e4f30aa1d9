#include "net/grpc/call_loop.h"

#include <gtest/gtest.h>

#include <latch>

namespace pharos::net {
namespace {

TEST(CallLoop, RunsAllThatWasPostedBeforeItStops) {
  CallLoop loop("test");
  int runs = 0;
  const auto post = [&] {
    for (int i = 0; i < 5000; ++i) loop.Post([&runs] { ++runs; });
  };
  std::thread other(post);
  post();
  other.join();
  loop.Stop();
  EXPECT_FALSE(loop.Post([&runs] { ++runs; }));
  EXPECT_EQ(runs, 10000);
}

TEST(CallLoop, TheLastTimerFiresWhetherItIsIdleOrBusy) {
  for (const bool is_busy : {false, true}) {
    std::latch fired(1);
    CallLoop loop("test");
    std::function<void()> spin = [&] { loop.Post(spin); };
    if (is_busy) spin();
    const MonotonicTime due = MonotonicTime::Now() + absl::Milliseconds(20);
    loop.Post([&] {
      loop.SetTimer(MonotonicTime::Now(), [] { ADD_FAILURE(); });
      loop.SetTimer(due, [&fired] { fired.count_down(); });
    });
    fired.wait();
    EXPECT_GE(MonotonicTime::Now(), due);
    loop.Stop();
  }
}

}  // namespace
}  // namespace pharos::net
