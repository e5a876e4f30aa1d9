#include "base/containers/persistent_list.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <numeric>
#include <string>
#include <vector>

#include "base/random.h"

namespace pharos {
namespace {

struct Weighted {
  uint32_t key;
  uint32_t weight_sum;
};

uint32_t WeightOf(uint32_t key) { return key % 5; }

void ExpectSame(const PersistentList<Weighted>& list, const std::vector<uint32_t>& keys) {
  ASSERT_EQ(list.size(), keys.size());
  ASSERT_TRUE(std::ranges::equal(list, keys, {}, &Weighted::key));
  uint64_t sum = 0;
  for (size_t i = 0; i < keys.size(); sum += WeightOf(keys[i++])) {
    ASSERT_EQ(list[i].key, keys[i]);
    ASSERT_EQ(list.From(i)->key, keys[i]);
    ASSERT_EQ(list.WeightBefore(i), sum);
    if (WeightOf(keys[i]) == 0) continue;
    ASSERT_EQ(list.FindWeight(sum), i);
    ASSERT_EQ(list.FindWeight(sum + WeightOf(keys[i]) - 1), i);
  }
  ASSERT_EQ(list.WeightBefore(keys.size()), sum);
}

// Up to three levels and back to nothing.
TEST(PersistentList, BehavesLikeASortedVectorAndLeavesItsCopiesAlone) {
  Random random(1);
  PersistentList<Weighted> list, copy;
  std::vector<uint32_t> keys, copied_keys;
  for (int step = 0; step < 40'000 || !keys.empty(); ++step) {
    if (keys.empty() || random.Below(10) < (step < 40'000 ? 8U : 1U)) {
      const uint32_t key = random.Below(1'000'000);
      const auto at = std::ranges::lower_bound(keys, key);
      const auto point =
          list.PartitionPoint([key](const Weighted& each) { return each.key < key; });
      ASSERT_EQ(point.position, static_cast<size_t>(at - keys.begin()));
      ASSERT_EQ(point.element, at == keys.end() ? nullptr : &list[point.position]);
      keys.insert(at, key);
      list.Insert(point.position, {key, WeightOf(key)});
    } else {
      const uint32_t position =
          step % 2 == 0 ? 0 : random.Below(static_cast<uint32_t>(keys.size()));
      keys.erase(keys.begin() + position);
      list.Erase(position);
    }
    if (step % 4999 != 0) continue;
    ASSERT_NO_FATAL_FAILURE(ExpectSame(list, keys));
    ASSERT_NO_FATAL_FAILURE(ExpectSame(copy, copied_keys));
    copy = list;
    copied_keys = keys;
  }
  EXPECT_TRUE(list.empty());
  EXPECT_EQ(list.begin(), list.end());
}

TEST(PersistentList, KnowsTheHighestNumberOfAnyRangeWhileItAndItsCopiesChange) {
  using List = PersistentList<uint64_t, std::identity>;
  Random random(1);
  std::vector<uint64_t> numbers(20'000, 1), copied_numbers = numbers;
  List list(numbers), copy = list;
  const auto check = [&random](const List& each, const std::vector<uint64_t>& expected) {
    const auto size = static_cast<uint32_t>(expected.size());
    const uint32_t begin = random.Below(2) * random.Below(size);
    const uint32_t end = size - random.Below(2) * random.Below(size - begin);
    ASSERT_EQ(each.Highest(begin, end),
              *std::max_element(&expected[begin], &expected[end - 1] + 1));
  };
  size_t at = 0;
  for (uint64_t step = 2; step < 3000; ++step) {
    // Half of the changes are where the last one has put the highest number.
    if (random.Below(2) == 0) at = random.Below(15'000);
    if (const uint32_t kind = random.Below(3); kind == 0) {
      list.Erase(at);
      numbers.erase(numbers.begin() + static_cast<ptrdiff_t>(at));
    } else if (kind == 1) {
      list.Insert(at, step);
      numbers.insert(numbers.begin() + static_cast<ptrdiff_t>(at), step);
    } else {
      list.Replace(at, numbers[at] = step);
    }
    check(list, numbers);
    if (step % 50 != 0) continue;
    check(std::exchange(copy, list), std::exchange(copied_numbers, numbers));
  }
  EXPECT_EQ(List().Highest(0, 0), 0U);
}

TEST(PersistentList, IsBuiltFromAVectorOfAnySize) {
  for (const size_t size : {0U, 1U, 128U, 129U, 16'384U, 16'385U}) {
    std::vector<uint32_t> keys(size);
    std::iota(keys.begin(), keys.end(), 0);
    std::vector<Weighted> elements;
    elements.reserve(size);
    for (const uint32_t key : keys) elements.push_back({key, WeightOf(key)});
    ExpectSame(PersistentList<Weighted>(elements), keys);
  }
}

TEST(PersistentList, DiffLooksOnlyAtBlocksThatChanged) {
  std::vector<std::string> texts;
  for (int i = 100'000; i < 150'000; ++i) texts.push_back(std::to_string(i));
  const PersistentList<std::string> before(texts);
  PersistentList<std::string> after = before;
  after.Replace(40'000, "140000x");
  after.Erase(20'000);
  after.Insert(0, "0");
  size_t compared = 0;
  std::vector<std::string> found;
  PersistentList<std::string>::Diff(
      before, after,
      [](const std::string& a, const std::string& b) { return a.compare(0, 6, b, 0, 6); },
      [&found](const std::string* was, const std::string* is) {
        found.push_back((was == nullptr ? "" : *was) + ">" + (is == nullptr ? "" : *is));
      },
      [&compared](const std::string& a, const std::string& b) { return ++compared, a == b; });
  EXPECT_EQ(found, (std::vector<std::string>{">0", "120000>", "140000>140000x"}));
  EXPECT_LT(compared, 200U);
  EXPECT_TRUE(std::ranges::equal(before, texts));
}

}  // namespace
}  // namespace pharos
