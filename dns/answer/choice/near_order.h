// The records of a large service by their distance from one node, for prepared queries with `Near`.
// Sorting costs O(n log n), so the order is cached.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/counter.h"
#include "base/times.h"

namespace pharos::dns {

// Records that are equally near, as the parts of a Population (dns/answer/choice/sample.h).
struct EquallyNear {
  std::vector<uint32_t> positions;
  std::vector<uint64_t> weight_sums;
};
using NearOrder = std::vector<EquallyNear>;  // Nearest first.

// For one thread.
class NearOrderCache {
 public:
  static constexpr size_t kBytesMax = size_t{8} << 20;
  // Network coordinates change slowly.
  static constexpr absl::Duration kLifetime = absl::Seconds(5);

  // The identity of the selection, how many of its records count, and the name of the node.
  using Key = std::tuple<uint64_t, size_t, std::string>;

  // The size is added to `bytes`, which is borrowed.
  explicit NearOrderCache(Counter& bytes) : bytes_(bytes) {}

  // Valid until the next call. The cache is emptied when an order would take it beyond its limit;
  // that order is always kept.
  const NearOrder& Find(Key key, MonotonicTime now, absl::FunctionRef<NearOrder()> make);

 private:
  void Clear(MonotonicTime now);

  Counter& bytes_;
  size_t size_ = 0;
  MonotonicTime cleared_ = MonotonicTime::InfinitePast();
  std::map<Key, NearOrder> orders_;
};

}  // namespace pharos::dns
