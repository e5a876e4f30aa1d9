#include "base/containers/deadline_queue.h"

#include <gmock/gmock.h>

#include <latch>
#include <memory>
#include <string>

#include "base/threads/deadline_timer.h"

namespace pharos {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

MonotonicTime AtMs(uint64_t millis) { return MonotonicTime::FromMillis(millis); }

TEST(DeadlineQueue, GivesWhatIsDueInOrderOfDeadlineAndThenOfArrival) {
  DeadlineQueue<std::string, int> queue;
  queue.Set("late", AtMs(30), 1);
  queue.Set("b", AtMs(10), 2);
  queue.Set("a", AtMs(10), 3);
  EXPECT_THAT(queue.TakeDue(AtMs(9)), IsEmpty());
  EXPECT_THAT(queue.TakeDue(AtMs(10), 1), ElementsAre(Pair("b", 2)));
  EXPECT_THAT(queue.TakeDue(AtMs(29)), ElementsAre(Pair("a", 3)));
  EXPECT_EQ(queue.next_deadline(), AtMs(30));
  EXPECT_THAT(queue.TakeAll(), ElementsAre(Pair("late", 1)));
  EXPECT_EQ(queue.next_deadline(), MonotonicTime::InfiniteFuture());
}

TEST(DeadlineQueue, AKeyHasOneDeadline) {
  DeadlineQueue<int, int> queue;
  queue.Set(1, AtMs(10), 100);
  queue.Set(1, AtMs(50), 101);
  queue.Shorten(1, AtMs(60));
  EXPECT_EQ(queue.next_deadline(), AtMs(50));
  queue.Shorten(1, AtMs(20));
  EXPECT_EQ(queue.next_deadline(), AtMs(20));
  EXPECT_EQ(queue.Take(1), 101);
  EXPECT_EQ(queue.Take(1), std::nullopt);
  EXPECT_THAT(queue.TakeAll(), IsEmpty());
}

TEST(TimedWaits, EachWaitEndsOnceByItsEventOrItsLimit) {
  Loop loop("test");
  std::unique_ptr<TimedWaits> waits;
  std::string ended;
  std::latch finished(1);
  loop.PostAndWait([&] {
    waits = std::make_unique<TimedWaits>(loop.uv());
    waits->Add(absl::Hours(1), [&] { ended += "never"; });
    waits->Add(absl::Milliseconds(20), [&] {
      ended += "limit";
      finished.count_down();
    });
    const TimedWaits::Id at_once = waits->Add(absl::Milliseconds(1), [&] { ended += "event "; });
    waits->End(at_once);
    waits->End(at_once);
  });
  finished.wait();
  loop.PostAndWait([&] { waits.reset(); });
  EXPECT_EQ(ended, "event limit");
}

}  // namespace
}  // namespace pharos
