#include "base/subscription.h"

#include <atomic>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "gmock/gmock.h"
#include "gtest/gtest.h"

namespace pharos {
namespace {

using ::testing::ElementsAre;

TEST(Signal, TellsThoseWhoHoldATokenInTheirOrder) {
  Signal<const std::string&> signal;
  std::vector<std::string> heard;
  signal.Emit("before");
  Subscription first = signal.Add([&](const std::string& what) { heard.push_back("1 " + what); });
  {
    const Subscription second =
        signal.Add([&](const std::string& what) { heard.push_back("2 " + what); });
    signal.Emit("both");
  }
  signal.Emit("one");
  first.End();
  signal.Emit("none");
  EXPECT_THAT(heard, ElementsAre("1 both", "2 both", "1 one"));
  EXPECT_FALSE(signal.has_listeners());
}

TEST(Signal, TokenMayOutliveIt) {
  std::optional<Signal<>> signal(std::in_place);
  Subscription token = signal->Add([] {});
  signal.reset();
  token.End();
}

TEST(Signal, EndOfATokenWaitsForTheCallUnderWay) {
  Signal<> signal;
  std::atomic<bool> in_call = false, ended = false, ended_early = false;
  Subscription token = signal.Add([&] {
    in_call = true;
    in_call.notify_all();
    for (int i = 0; i < 1000; ++i) std::this_thread::yield();
    ended_early = ended.load();
  });
  std::thread emitting([&] { signal.Emit(); });
  in_call.wait(false);
  token.End();
  ended = true;
  emitting.join();
  EXPECT_FALSE(ended_early);
}

TEST(Subscription, EndsOnceAndWhenAnotherTakesItsPlace) {
  std::vector<std::string> ended;
  {
    Subscription kept([&] { ended.emplace_back("first"); });
    kept = Subscription([&] { ended.emplace_back("second"); });
    const Subscription moved = std::move(kept);
    EXPECT_THAT(ended, ElementsAre("first"));
  }
  EXPECT_THAT(ended, ElementsAre("first", "second"));
}

TEST(StopList, StopsInReverseOrderBeforeEarlierMembersAreDestroyed) {
  std::string events;
  {
    struct Owner {
      Subscription part;
      StopList stops;
    } owner;
    owner.part = Subscription([&] { events += "destroyed"; });
    owner.stops.Add(Subscription([&] { events += "first "; }));
    owner.stops.Add(Subscription([&] { events += "second "; }));
  }
  EXPECT_EQ(events, "second first destroyed");
}

}  // namespace
}  // namespace pharos
