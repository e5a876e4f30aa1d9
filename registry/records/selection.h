// Which instances of a service answer a kind of question. In a small service these are positions in
// its list, in one block of memory that those who have the same positions share. In a large service
// they are a tree (registry/records/selection_tree.h).
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/containers/prefetch.h"
#include "base/containers/ref.h"
#include "registry/records/identity.h"
#include "registry/records/instances.h"
#include "registry/records/selection_tree.h"

namespace pharos::registry {

// Which instances count, by their health.
enum class Include : uint8_t {
  kPassing,
  kHealthy,    // All but the critical ones.
  kUndrained,  // All but those in maintenance mode.
  kAll,
};

// Each value of Include adds one tier to the value before it.
inline bool IsIncluded(const Instance& instance, Include include) {
  return static_cast<uint8_t>(instance.tier) <= static_cast<uint8_t>(include);
}

// Selection::At for a loop, which needs to get the selection's tree only once.
inline const Instance& InstanceAt(const InstanceList& instances, const SelectionTree* tree,
                                  uint32_t position) {
  return tree != nullptr ? *tree->entries[position].instance : instances[position];
}

// The instances in the order of their tiers, so that those who want fewer take the first.
// Immutable; made, copied and destroyed on one thread (base/containers/ref.h), read
// by reference on any.
//
// A "position" names one of them for At. In the array form it is a position in the list of
// instances, rising within each tier. In the tree form it is the index of an entry.
class Selection {
 public:
  // What a selection is made of.
  struct Parts {
    std::vector<uint32_t> positions;
    uint32_t passing_count = 0;
    uint32_t healthy_count = 0;  // Passing and warning.
    uint32_t undrained_count = 0;
    // Of each position; empty where all weigh the same.
    std::vector<uint32_t> weights;
    // Whether somebody was left out for an address that another one has too.
    bool merged = false;
  };

  Selection() = default;  // Nobody.
  explicit Selection(const Parts& parts);
  explicit Selection(SelectionTree tree);

  size_t size() const { return block_ ? block_->size : 0; }
  size_t passing_count() const { return block_ ? block_->passing_count : 0; }
  size_t healthy_count() const { return block_ ? block_->healthy_count : 0; }
  size_t undrained_count() const { return block_ ? block_->undrained_count : 0; }
  size_t Count(Include include) const {
    return include == Include::kHealthy     ? healthy_count()
           : include == Include::kPassing   ? passing_count()
           : include == Include::kUndrained ? undrained_count()
                                            : size();
  }
  // `instances` is the list that the selection was made from.
  const Instance& At(const InstanceList& instances, uint32_t position) const {
    return InstanceAt(instances, tree(), position);
  }
  // The i-th instance in the order of the selection.
  const Instance& Nth(const InstanceList& instances, size_t i) const {
    return block_->is_tree ? *TreeIn(block_.get())->tree.entries[i].instance
                           : instances[PositionsOf(block_.get())[i]];
  }
  // Whether the weights differ.
  bool weighted() const { return block_ && block_->weighted; }

  // Null for the array form, and for an empty selection.
  const SelectionTree* tree() const {
    return block_ && block_->is_tree ? &TreeIn(block_.get())->tree : nullptr;
  }
  // Only for the tree form: a number that no other selection has.
  uint64_t tree_identity() const { return TreeIn(block_.get())->identity.value(); }

  // For a selection that is not empty: whether it is an array of at most kSmallServiceMax positions
  // with equal weights.
  bool is_plain() const { return block_->plain; }
  // The next three are only for the array form.
  std::span<const uint32_t> positions() const { return {PositionsOf(block_.get()), size()}; }
  std::span<const uint32_t> Get(Include include) const { return positions().first(Count(include)); }
  // The sum of the weights of the first to each position of Get; empty where all weigh the same.
  std::span<const uint64_t> WeightSums(Include include) const {
    if (!block_ || !block_->weighted) return {};
    return {SumsOf(block_.get()), Count(include)};
  }
  bool merged() const { return block_ && block_->merged; }

  // Asks the processor for the block and its first positions.
  void Prefetch() const { PrefetchLine(block_.get()); }
  bool SharesWith(const Selection& other) const { return block_ == other.block_; }
  // Of the array form.
  friend bool operator==(const Selection& a, const Selection& b);

 private:
  struct Tree {
    SelectionTree tree;
    Identity identity;
  };
  // A Tree follows, or the positions, and where they are weighted, the sums behind them.
  struct Block : RefCounted {
    uint32_t size = 0;
    uint32_t passing_count = 0;
    uint32_t healthy_count = 0;
    uint32_t undrained_count = 0;
    bool weighted = false;
    bool merged = false;
    bool is_tree = false;
    bool plain = false;

    Block() = default;
    Block(const Block&) = delete;
    Block& operator=(const Block&) = delete;
    ~Block() {
      if (is_tree) std::destroy_at(TreeIn(this));
    }
    static void operator delete(void* block) { ::operator delete(block); }
  };

  static constexpr size_t kTreeOffset = 32;
  static const Tree* TreeIn(const Block* block) {
    return reinterpret_cast<const Tree*>(reinterpret_cast<const uint8_t*>(block) + kTreeOffset);
  }
  static size_t SumsOffset(size_t size) {
    return (sizeof(Block) + size * sizeof(uint32_t) + 7) / 8 * 8;
  }
  // Of no block, any address does; as a pointer, null could not be added to.
  static const uint32_t* PositionsOf(const Block* block) {
    // NOLINTNEXTLINE(performance-no-int-to-ptr)
    return reinterpret_cast<const uint32_t*>(reinterpret_cast<uintptr_t>(block) + sizeof(Block));
  }
  static const uint64_t* SumsOf(const Block* block) {
    return reinterpret_cast<const uint64_t*>(reinterpret_cast<const uint8_t*>(block) +
                                             SumsOffset(block->size));
  }

  Ref<const Block> block_;
};

// The selections that most services have: all of a few instances, passing, of one weight. Made
// once, so that they cost a service nothing and are in the processor's caches. The writer's thread.
class SelectionPool {
 public:
  // A selection of these parts, perhaps one that others have.
  Selection Make(const Selection::Parts& parts);

 private:
  static constexpr size_t kSharedMax = kSmallServiceMax;
  std::array<Selection, kSharedMax + 1> all_passing_;
};

}  // namespace pharos::registry
