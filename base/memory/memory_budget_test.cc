#include "base/memory/memory_budget.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <future>

#include "base/json/json_writer.h"

namespace pharos {
namespace {

// 48 MiB: 12 for the reserve, 30 for large work and 6 for caches.
class MemoryBudgetTest : public testing::Test {
 protected:
  static constexpr size_t kMib = size_t{1} << 20;

  static MemoryBudget::Options OptionsFor(absl::Duration wait) {
    return {.left_bytes = [] { return 0; }, .bytes_min = 48 * kMib, .wait = wait};
  }
  static std::future<MemoryBudget::Granted> Ask(MemoryBudget& budget, size_t bytes) {
    const auto granted = std::make_shared<std::promise<MemoryBudget::Granted>>();
    budget.Wait("a", bytes,
                [granted](MemoryBudget::Granted share) { granted->set_value(std::move(share)); });
    return granted->get_future();
  }
  static std::string WriteStrings(JsonWriter& json, size_t count) {
    json.BeginArray();
    for (size_t i = 0; i < count; ++i) json.String(std::string(1000, 'x'));
    json.EndArray();
    return json.Take();
  }

  MemoryBudget budget_{OptionsFor(absl::Minutes(10))};
};

TEST_F(MemoryBudgetTest, IsHalfOfWhatIsLeft) {
  MemoryBudget budget({.left_bytes = [] { return 96 * kMib; }});
  EXPECT_THAT(budget.Read().max_bytes, testing::ElementsAre(12 * kMib, 30 * kMib, 6 * kMib));
}

TEST_F(MemoryBudgetTest, OneClientGetsTwoThirds) {
  MemoryShare first("a", budget_), second("a", budget_), other("b", budget_);
  EXPECT_TRUE(first.TryResize(20 * kMib));
  EXPECT_FALSE(second.TryResize(kMib));
  EXPECT_FALSE(other.TryResize(11 * kMib));
  EXPECT_TRUE(other.TryResize(10 * kMib));
}

TEST_F(MemoryBudgetTest, LargeWorkAndCachesLeaveTheReserve) {
  MemoryShare large("a", budget_), small("a", budget_), cache(MemoryShare::Cache{"c"}, budget_);
  large.ForceResize(100 * kMib);
  EXPECT_TRUE(cache.TryResize(4 * kMib));
  EXPECT_FALSE(cache.TryResize(5 * kMib));
  EXPECT_TRUE(small.TryResize(kSmallShareBytes));
  EXPECT_FALSE(small.TryResize(kSmallShareBytes + 1));
  EXPECT_TRUE(large.TryResize(99 * kMib));
  EXPECT_THAT(budget_.Read().used_bytes,
              testing::ElementsAre(kSmallShareBytes, 99 * kMib, 4 * kMib));
}

TEST_F(MemoryBudgetTest, AWaiterGetsWhatIsReturned) {
  MemoryShare held("a", budget_);
  held.ForceResize(20 * kMib);
  auto granted = Ask(budget_, 5 * kMib);
  EXPECT_EQ(budget_.Read().waiting, 1);
  held.ForceResize(15 * kMib);
  EXPECT_EQ(granted.get().value()->bytes(), 5 * kMib);
}

TEST_F(MemoryBudgetTest, ARefusalSaysWhetherARetryCanSucceed) {
  MemoryBudget budget(OptionsFor(absl::Milliseconds(1)));
  MemoryShare held("a", budget);
  held.ForceResize(20 * kMib);
  EXPECT_THAT(std::string(Ask(budget, 20 * kMib).get().status().message()),
              testing::EndsWith("try again"));
  EXPECT_THAT(std::string(Ask(budget, 21 * kMib).get().status().message()),
              testing::HasSubstr("a retry cannot succeed"));
  EXPECT_EQ(budget.Read().refused, 2);
}

TEST_F(MemoryBudgetTest, JsonWithoutRoomIsMeasuredAndFitsAShareOfThatSize) {
  constexpr size_t kStrings = 18'000;
  JsonWriter plain, refused, second;
  const auto share = std::make_shared<MemoryShare>("a", budget_);
  MemoryShare held("a", budget_);
  held.ForceResize(19 * kMib);
  refused.DrawOn(share);
  WriteStrings(refused, kStrings);
  EXPECT_EQ(share->bytes(), 0);
  held.ForceResize(0);
  ASSERT_TRUE(share->TryResize(refused.needed_bytes()));
  held.ForceResize(100 * kMib);
  second.DrawOn(share);
  EXPECT_TRUE(WriteStrings(second, kStrings) == WriteStrings(plain, kStrings));
  EXPECT_EQ(second.needed_bytes(), 0);
}

// The response cache and a limit on address space count the capacity.
TEST_F(MemoryBudgetTest, JsonHasLittleSpareCapacity) {
  for (const size_t strings : {100U, 1000U, 5000U}) {
    JsonWriter json;
    json.DrawOn(std::make_shared<MemoryShare>("a", budget_));
    const std::string text = WriteStrings(json, strings);
    EXPECT_LE(text.capacity(), 3 * text.size() + kMib / 4);
  }
}

}  // namespace
}  // namespace pharos
