#include "dns/answer/choice/sample.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

namespace pharos::dns {
namespace {

// Below this a copy of everything is cheaper than remembering what was drawn.
constexpr size_t kCopySizeMax = 64;
// A key behind all others.
constexpr double kLast = 1e300;

// Makes all marks of earlier draws mean nothing.
void NextStamp(size_t size, AnswerScratch& scratch) {
  if (scratch.stamps.size() < size) scratch.stamps.resize(size, 0);
  if (++scratch.stamp == 0) {
    std::fill(scratch.stamps.begin(), scratch.stamps.end(), 0);
    scratch.stamp = 1;
  }
}

// The functions below draw numbers from 0 to size - 1 into `scratch.order`.

// Draws until `count` different ones are found, of which `done` are there already. What was drawn
// is marked with a stamp that is new for every sample, so that nothing needs clearing.
void DrawSparse(size_t size, size_t done, Random& random, AnswerScratch& scratch) {
  uint32_t* const stamps = scratch.stamps.data();
  const uint32_t stamp = scratch.stamp;
  Random::Draws draws(random);
  for (uint32_t& drawn : std::span(scratch.order).subspan(done)) {
    uint32_t number = 0;
    do {
      number = draws.Below(static_cast<uint32_t>(size));
    } while (stamps[number] == stamp);
    stamps[number] = stamp;
    drawn = number;
  }
}

// A Population with the interface of TreePopulation.
struct ArrayPopulation {
  size_t size() const { return of.size(); }
  bool weighted() const { return !of.weight_sums.empty(); }
  uint64_t WeightBefore(size_t i) const { return i == 0 ? 0 : of.weight_sums[i - 1]; }
  size_t FindWeight(uint64_t weight) const {
    return static_cast<size_t>(std::ranges::upper_bound(of.weight_sums, weight) -
                               of.weight_sums.begin());
  }
  void ToPositions(std::span<uint32_t> numbers) const {
    for (uint32_t& number : numbers) number = of.positions[number];
  }

  const Population& of;
};

template <typename From>
uint64_t WeightAt(const From& from, size_t i) {
  return from.WeightBefore(i + 1) - from.WeightBefore(i);
}

// Efraimidis and Spirakis (2006): whoever has the smallest exponential variate of rate `weight`
// comes first, which is drawing by weight without putting back.
template <typename From>
void DrawByKeys(const From& from, size_t count, Random& random, AnswerScratch& scratch) {
  constexpr double kOneOver2To53 = 1.0 / 9007199254740992.0;
  scratch.keys.clear();
  uint64_t sum = 0;
  for (uint32_t i = 0; i < from.size(); ++i) {
    const uint64_t weight = from.WeightBefore(i + 1) - sum;
    sum += weight;
    const double uniform = (static_cast<double>(random.Next() >> 11) + 1) * kOneOver2To53;
    const double key =
        weight == 0 ? kLast * (1 + uniform) : -std::log(uniform) / static_cast<double>(weight);
    scratch.keys.emplace_back(key, i);
  }
  const auto end = scratch.keys.begin() + static_cast<ptrdiff_t>(count);
  std::partial_sort(scratch.keys.begin(), end, scratch.keys.end());
  for (size_t i = 0; i < count; ++i) scratch.order[i] = scratch.keys[i].second;
}

// Few of many by weight: each draw is a search of the sums. An element that is drawn a second time
// is cut out of them, so a very heavy one costs one extra draw. Returns how many were drawn, which
// is less than `count` if the others weigh nothing.
template <typename From>
size_t DrawSparseByWeight(const From& from, size_t count, Random& random, AnswerScratch& scratch) {
  std::vector<std::pair<uint64_t, uint64_t>>& cuts = scratch.cuts;  // Start and length, sorted.
  cuts.clear();
  uint64_t total = from.WeightBefore(from.size());
  size_t done = 0;
  while (done < count && total > 0) {
    uint64_t drawn = random.Next() % total;
    auto cut = cuts.begin();
    for (; cut != cuts.end() && cut->first <= drawn; ++cut) drawn += cut->second;
    const size_t at = from.FindWeight(drawn);
    if (std::exchange(scratch.stamps[at], scratch.stamp) != scratch.stamp) {
      scratch.order[done++] = static_cast<uint32_t>(at);
    } else {
      total -= cuts.emplace(cut, from.WeightBefore(at), WeightAt(from, at))->second;
    }
  }
  return done;
}

template <typename From>
std::span<const uint32_t> SampleFrom(const From& from, size_t count, Random& random,
                                     AnswerScratch& scratch) {
  const size_t size = from.size();
  if (size > kCopySizeMax && count * 2 < size) {
    NextStamp(size, scratch);
    scratch.order.resize(count);
    const size_t done = from.weighted() ? DrawSparseByWeight(from, count, random, scratch) : 0;
    DrawSparse(size, done, random, scratch);
  } else if (from.weighted()) {
    scratch.order.resize(count);
    DrawByKeys(from, count, random, scratch);
  } else {
    scratch.order.resize(size);
    std::iota(scratch.order.begin(), scratch.order.end(), 0);
    ShuffleInPlace(scratch.order, count, random);
  }
  const std::span<uint32_t> drawn = std::span(scratch.order).first(count);
  from.ToPositions(drawn);
  return drawn;
}

}  // namespace

std::span<const uint32_t> SampleManyOrWeighted(const Population& from, size_t count, Random& random,
                                               AnswerScratch& scratch) {
  return SampleFrom(ArrayPopulation{from}, count, random, scratch);
}

void TreePopulation::Add(size_t first, size_t end) {
  if (first == end) return;
  const uint64_t before = weighted_ ? entries_.WeightBefore(first) : 0;
  const uint64_t weight = weighted_ ? entries_.WeightBefore(end) - before : 0;
  ranges_.push_back({first, end - first, before, weight});
  size_ += end - first;
}

uint64_t TreePopulation::WeightBefore(size_t i) const {
  uint64_t sum = 0;
  for (const Range& range : ranges_) {
    if (i < range.size) return sum + entries_.WeightBefore(range.first + i) - range.weight_before;
    i -= range.size;
    sum += range.weight;
  }
  return sum;
}

size_t TreePopulation::FindWeight(uint64_t weight) const {
  size_t number = 0;
  const Range* range = ranges_.data();
  for (; weight >= range->weight; ++range) {
    weight -= range->weight;
    number += range->size;
  }
  return number + entries_.FindWeight(range->weight_before + weight) - range->first;
}

void TreePopulation::ToPositions(std::span<uint32_t> numbers) const {
  if (ranges_.size() == 1 && ranges_.front().first == 0) return;
  for (uint32_t& number : numbers) {
    size_t i = number;
    const Range* range = ranges_.data();
    for (; i >= range->size; ++range) i -= range->size;
    number = static_cast<uint32_t>(range->first + i);
  }
}

std::span<const uint32_t> SampleTree(const TreePopulation& from, size_t count, Random& random,
                                     AnswerScratch& scratch) {
  return SampleFrom(from, count, random, scratch);
}

std::span<const uint32_t> SampleByRank(const Population& from, std::span<const uint8_t> ranks,
                                       size_t count, Random& random, AnswerScratch& scratch) {
  scratch.ranked.clear();
  unsigned present = 0;
  for (const uint8_t rank : ranks) present |= 1U << rank;
  for (uint8_t rank = 0; rank < kRanksMax && scratch.ranked.size() < count; ++rank) {
    if ((present >> rank & 1) == 0) continue;
    std::vector<uint32_t>& positions = scratch.positions_of_rank;
    std::vector<uint64_t>& sums = scratch.sums_of_rank;
    positions.clear();
    sums.clear();
    for (size_t i = 0; i < from.size(); ++i) {
      if (ranks[i] != rank) continue;
      positions.push_back(from.positions[i]);
      if (from.weight_sums.empty()) continue;
      sums.push_back((sums.empty() ? 0 : sums.back()) + WeightAt(ArrayPopulation{from}, i));
    }
    const size_t wanted = std::min(positions.size(), count - scratch.ranked.size());
    const std::span<const uint32_t> drawn = Sample({positions, sums}, wanted, random, scratch);
    scratch.ranked.insert(scratch.ranked.end(), drawn.begin(), drawn.end());
  }
  return scratch.ranked;
}

}  // namespace pharos::dns
