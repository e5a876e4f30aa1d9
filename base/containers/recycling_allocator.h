// An allocator of single objects, which keeps a few freed blocks for each thread. glibc's own cache
// holds seven, and none above 1 KiB, so a batch of large objects takes its slowest path.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "base/check.h"

namespace pharos {

template <typename T>
class RecyclingAllocator {
 public:
  // NOLINTBEGIN(readability-identifier-naming): the standard prescribes the names.
  using value_type = T;

  RecyclingAllocator() = default;
  template <typename Other>
  explicit RecyclingAllocator(const RecyclingAllocator<Other>& /*other*/) {}

  T* allocate(size_t count) {
    CHECK(count == 1);
    std::vector<Block>& spares = Spares();
    if (spares.empty()) return std::allocator<T>().allocate(1);
    T* const block = spares.back().release();
    spares.pop_back();
    return block;
  }
  void deallocate(T* freed, size_t /*count*/) {
    Block block(freed);
    if (Spares().size() < kSpareBytesMax / sizeof(T)) Spares().push_back(std::move(block));
  }
  // NOLINTEND(readability-identifier-naming)
  bool operator==(const RecyclingAllocator&) const = default;

 private:
  static constexpr size_t kSpareBytesMax = 128 << 10;
  struct Free {
    void operator()(T* block) const { std::allocator<T>().deallocate(block, 1); }
  };
  using Block = std::unique_ptr<T, Free>;

  static std::vector<Block>& Spares() {
    thread_local std::vector<Block> spares;
    return spares;
  }
};

}  // namespace pharos
