#include "kv/timers.h"

#include <gmock/gmock.h>

namespace pharos::kv {
namespace {

using ::testing::ElementsAre;

MonotonicTime At(uint64_t millis) { return MonotonicTime::FromMillis(millis); }

TEST(Timers, ASessionExpiresTwoTtlsAfterItsLastRenewal) {
  const Store store;
  Timers timers(store, At(0));
  v1::Session session;
  session.set_id("a");
  session.set_ttl_ms(1000);
  timers.Follow({{{"a", 1000}, {"ended", 1000}}, {"ended"}, {{"ended", 2500}}}, At(0));
  EXPECT_FALSE(timers.TakeDue(At(1999)));
  EXPECT_TRUE(timers.Renew(session, At(1999)));
  EXPECT_FALSE(timers.TakeDue(At(2499)));
  EXPECT_THAT(timers.TakeDue(At(3998))->ended_lock_delays(), ElementsAre("ended"));
  EXPECT_THAT(timers.TakeDue(At(3999))->expired_sessions(), ElementsAre("a"));
  EXPECT_FALSE(timers.Renew(session, At(3999))) << "its expiry may be committed";
}

TEST(Timers, ManySessionsExpireInBatches) {
  const Store store;
  Timers timers(store, At(0));
  for (int i = 0; i < Timers::kBatchMax + 5; ++i)
    timers.Follow({{{std::to_string(i), 1}}, {}, {}}, At(0));
  EXPECT_EQ(timers.TakeDue(At(2))->expired_sessions_size(), Timers::kBatchMax);
  EXPECT_EQ(timers.TakeDue(At(2))->expired_sessions_size(), 5);
}

TEST(TombstoneTimer, TombstonesGoAfterTheirLifeOrWhenTheyTakeTooMuch) {
  Store store;
  store.keys_index = 7;
  TombstoneTimer timer;
  MonotonicTime now = At(0);
  const auto due_after = [&](absl::Duration time) {
    timer.Advance(store, now += time);
    return timer.TakeDue();
  };
  EXPECT_EQ(due_after(2 * TombstoneTimer::kLife), 0U) << "there are none";
  store.tombstones.Set(Entry::Make({.key = "a", .modify_index = 7}));
  EXPECT_EQ(due_after(TombstoneTimer::kLife), 0U);
  store.keys_index = 9;
  EXPECT_EQ(due_after(TombstoneTimer::kLife - absl::Milliseconds(1)), 0U);
  EXPECT_EQ(due_after(absl::Milliseconds(1)), 7U);
  store.tombstones.Set(Entry::Make({std::string(TombstoneTimer::kBytesMax, 'k')}));
  EXPECT_EQ(due_after(TombstoneTimer::kStep), 9U);
}

}  // namespace
}  // namespace pharos::kv
