#include "kv/timers.h"

#include <gmock/gmock.h>

namespace pharos::kv {
namespace {

using ::testing::ElementsAre;

TEST(Timers, ASessionExpiresTwoTtlsAfterItsLastRenewal) {
  const Store store;
  Timers timers(store, 0);
  v1::Session session;
  session.set_id("a");
  session.set_ttl_ms(1000);
  timers.Follow({{{"a", 1000}, {"ended", 1000}}, {"ended"}, {{"ended", 2500}}}, 0);
  EXPECT_FALSE(timers.TakeDue(store, 1999));
  EXPECT_TRUE(timers.Renew(session, 1999));
  EXPECT_FALSE(timers.TakeDue(store, 2499));
  EXPECT_THAT(timers.TakeDue(store, 3998)->ended_lock_delays(), ElementsAre("ended"));
  EXPECT_THAT(timers.TakeDue(store, 3999)->expired_sessions(), ElementsAre("a"));
  EXPECT_FALSE(timers.Renew(session, 3999)) << "its expiry may be committed";
}

TEST(Timers, ManySessionsExpireInBatches) {
  const Store store;
  Timers timers(store, 0);
  for (int i = 0; i < Timers::kBatchMax + 5; ++i)
    timers.Follow({{{std::to_string(i), 1}}, {}, {}}, 0);
  EXPECT_EQ(timers.TakeDue(store, 2)->expired_sessions_size(), Timers::kBatchMax);
  EXPECT_EQ(timers.TakeDue(store, 2)->expired_sessions_size(), 5);
}

TEST(Timers, TombstonesGoAfterTheirLifeOrWhenTheyTakeTooMuch) {
  Store store;
  store.keys_index = 7;
  Timers timers(store, 0);
  EXPECT_FALSE(timers.TakeDue(store, 2 * Timers::kTombstoneLifeMs)) << "there are none";
  store.tombstones.Set(Entry::Make({.key = "a", .modify_index = 7}));
  uint64_t now = 3 * Timers::kTombstoneLifeMs;
  EXPECT_FALSE(timers.TakeDue(store, now));
  store.keys_index = 9;
  EXPECT_FALSE(timers.TakeDue(store, now += Timers::kTombstoneLifeMs - 1));
  EXPECT_EQ(timers.TakeDue(store, ++now)->reap_index(), 7U);
  store.tombstones.Set(Entry::Make({std::string(Timers::kTombstoneBytesMax, 'k')}));
  EXPECT_EQ(timers.TakeDue(store, now + Timers::kReapStepMs)->reap_index(), 9U);
}

}  // namespace
}  // namespace pharos::kv
