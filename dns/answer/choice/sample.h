// Random subsets: which instances an answer shows, and in which order.
#pragma once

#include <cstdint>
#include <span>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "base/random.h"
#include "dns/answer/choice/answer_scratch.h"
#include "dns/wire/unchecked_write.h"
#include "registry/records/selection.h"

namespace pharos::dns {

// What is drawn from: positions, and the running sums of their weights (empty: all weigh the same).
struct Population {
  std::span<const uint32_t> positions;
  std::span<const uint64_t> weight_sums = {};

  size_t size() const { return positions.size(); }
};

// The steps of Sample. Shuffle needs room for all of `from` at `order`.
[[gnu::always_inline]] inline void ShuffleInPlace(std::span<uint32_t> order, size_t count,
                                                  Random& random) {
  Random::Draws drawn(random);
  for (size_t i = 0; i < count && i + 1 < order.size(); ++i) {
    std::swap(order[i], order[i + drawn.Below(static_cast<uint32_t>(order.size() - i))]);
  }
}
[[gnu::always_inline]] inline std::span<const uint32_t> Shuffle(std::span<const uint32_t> from,
                                                                size_t count, Random& random,
                                                                uint32_t* order) {
  PutBytes(reinterpret_cast<uint8_t*>(order),
           {reinterpret_cast<const uint8_t*>(from.data()), from.size_bytes()});
  ShuffleInPlace({order, from.size()}, count, random);
  return {order, count};
}
std::span<const uint32_t> SampleManyOrWeighted(const Population& from, size_t count, Random& random,
                                               AnswerScratch& scratch);

// `count` (at most from.size()) different elements of `from`, drawn one after the other with
// chances by weight; equal weights make each subset and each order as likely as any other. What
// weighs 0 comes last. O(count) for small counts of equal weights, O(count log n) for small counts
// of others. The result is in `scratch` until the next call.
inline std::span<const uint32_t> Sample(const Population& from, size_t count, Random& random,
                                        AnswerScratch& scratch) {
  if (from.size() > scratch.few.size() || !from.weight_sums.empty()) {
    return SampleManyOrWeighted(from, count, random, scratch);
  }
  return Shuffle(from.positions, count, random, scratch.few.data());
}

// Some ranges of the positions of a selection in the tree form.
class TreePopulation {
 public:
  explicit TreePopulation(const registry::Selection& selection)
      : entries_(selection.tree()->entries), weighted_(selection.weighted()) {}
  void Add(size_t first, size_t end);

  // The elements of all ranges are numbered from 0.
  size_t size() const { return size_; }
  bool weighted() const { return weighted_; }
  uint64_t WeightBefore(size_t i) const;
  size_t FindWeight(uint64_t weight) const;
  // Replaces numbers of elements with their positions.
  void ToPositions(std::span<uint32_t> numbers) const;

 private:
  struct Range {
    size_t first, size;
    uint64_t weight_before, weight;  // In the whole selection, and of this range.
  };
  const PersistentList<registry::SelectionTree::Entry>& entries_;
  bool weighted_;
  size_t size_ = 0;
  absl::InlinedVector<Range, 6> ranges_;
};
// As Sample.
std::span<const uint32_t> SampleTree(const TreePopulation& from, size_t count, Random& random,
                                     AnswerScratch& scratch);

// The same with the elements of the lowest rank first, and those of each rank sampled among
// themselves. `ranks` (below kRanksMax) are those of `from`. O(n).
inline constexpr uint8_t kRanksMax = 4;
std::span<const uint32_t> SampleByRank(const Population& from, std::span<const uint8_t> ranks,
                                       size_t count, Random& random, AnswerScratch& scratch);

}  // namespace pharos::dns
