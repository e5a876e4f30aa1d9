// A sequence whose copies share structure: a B+ tree indexed by position. Copying takes one
// reference. Inserting, erasing and reading an element take O(log n), and a change copies only the
// blocks on its path that another copy also holds. A short list is one block of memory.
//
// The list does not sort. Callers that keep it sorted find positions with PartitionPoint.
// As with Ref, one thread makes, copies and destroys a list and all its copies; any thread reads.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <memory>
#include <new>
#include <span>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "absl/container/flat_hash_set.h"
#include "base/containers/ref.h"

namespace pharos {

// An element that has a weight. The caller puts the weight (below 2^25) in `weight_sum`, and the
// list replaces it with a running sum.
template <typename T>
concept WeightedElement = std::is_same_v<decltype(T::weight_sum), uint32_t>;

// `NumberOf` is only for lists that use Highest: a function object from an element to a uint64_t.
template <typename T, typename NumberOf = void>
class PersistentList {
  struct Block;
  static constexpr bool kHasNumbers = !std::is_void_v<NumberOf>;
  // A number of elements and their weight. Arithmetic is modular, so it can be a decrease.
  struct Extent {
    uint32_t count = 0;
    uint64_t weight = 0;
    Extent operator+(Extent other) const { return {count + other.count, weight + other.weight}; }
    Extent operator-(Extent other) const { return {count - other.count, weight - other.weight}; }
  };
  struct Child {
    Ref<Block> block;
    Extent end;  // Of this child and those before it in the same branch.
  };
  // A leaf (height 0) is followed by elements, a branch by children.
  struct Block : RefCounted {
    Block(uint8_t its_height, size_t its_capacity)
        : capacity(static_cast<uint8_t>(its_capacity)), height(its_height) {}
    Block(const Block&) = delete;
    Block& operator=(const Block&) = delete;
    ~Block() {
      if (height == 0) {
        std::destroy_n(items<T>(), size);
      } else {
        std::destroy_n(items<Child>(), size);
      }
    }
    static void operator delete(void* block) { ::operator delete(block); }

    template <typename Item>
    Item* items() {
      return reinterpret_cast<Item*>(this + 1);
    }
    template <typename Item>
    const Item* items() const {
      return reinterpret_cast<const Item*>(this + 1);
    }

    uint16_t size = 0;
    uint8_t capacity;
    uint8_t height;
    // The highest number in the block, once a reader has needed it; otherwise 0.
    [[no_unique_address]] mutable std::conditional_t<kHasNumbers, std::atomic<uint64_t>,
                                                     std::monostate>
        highest{};
  };

 public:
  class Iterator {
   public:
    using iterator_category = std::forward_iterator_tag;
    using value_type = T;
    using difference_type = std::ptrdiff_t;
    using pointer = const T*;
    using reference = const T&;

    Iterator() = default;  // The end of any list.
    // Over one element that is not in a list.
    explicit Iterator(const T* only) : at_(only), leaf_end_(only + 1) {}

    reference operator*() const { return *at_; }
    pointer operator->() const { return at_; }
    Iterator& operator++() {
      if (++at_ == leaf_end_) NextLeaf();
      return *this;
    }
    Iterator operator++(int) {
      Iterator before = *this;
      ++*this;
      return before;
    }
    friend bool operator==(const Iterator& a, const Iterator& b) { return a.at_ == b.at_; }

   private:
    friend class PersistentList;
    Iterator(const Block* root, size_t position) : root_(root), next_(position) { NextLeaf(); }
    void NextLeaf() {
      at_ = nullptr;
      if (root_ == nullptr || next_ >= ExtentOf(*root_).count) return;
      size_t offset = next_;
      const Block& leaf = LeafFor(*root_, offset);
      at_ = leaf.template items<T>() + offset;
      leaf_end_ = leaf.template items<T>() + leaf.size;
      next_ += leaf.size - offset;
    }

    const T* at_ = nullptr;
    const T* leaf_end_ = nullptr;
    const Block* root_ = nullptr;
    size_t next_ = 0;  // The position after this leaf.
  };
  // Some adjacent elements.
  struct Range {
    Iterator begin() const { return first; }
    Iterator end() const { return last; }
    bool empty() const { return first == last; }
    const T& front() const { return *first; }

    Iterator first = Iterator(), last = Iterator();
  };
  using value_type = T;
  using const_iterator = Iterator;

  PersistentList() = default;
  // O(n).
  explicit PersistentList(std::vector<T> elements) {
    if (elements.empty()) return;
    if (elements.size() <= Capacity<T>()) {
      root_ = Pack<T>(0, elements).block;
      return;
    }
    std::vector<Child> level = PackLevel(0, elements);
    for (uint8_t height = 1; level.size() > 1; ++height) level = PackLevel(height, level);
    root_ = std::move(level.front().block);
  }

  size_t size() const { return root_ ? ExtentOf(*root_).count : 0; }
  bool empty() const { return size() == 0; }
  const T& operator[](size_t position) const {
    const Block& leaf = LeafFor(*root_, position);
    return leaf.template items<T>()[position];
  }
  // The same for a list that is known to have at most 32 elements, or to have been made from a
  // vector of at most 64 pointers.
  const T& InShortList(size_t position) const { return root_->template items<T>()[position]; }
  // The elements if they are in one block, else null.
  const T* data() const {
    return root_ && root_->height == 0 ? root_->template items<T>() : nullptr;
  }
  Iterator begin() const { return From(0); }
  Iterator From(size_t position) const { return Iterator(root_.get(), position); }
  Iterator end() const { return Iterator(); }
  // True for copies of which neither has changed.
  bool SharesWith(const PersistentList& other) const { return root_ == other.root_; }

  // The position of the first element for which `is_before` is false, and that element (null at the
  // end). The predicate must be true for a prefix of the list.
  struct Point {
    size_t position = 0;
    const T* element = nullptr;
  };
  template <typename IsBefore>
  Point PartitionPoint(IsBefore is_before) const {
    const Block* block = root_.get();
    if (block == nullptr) return {};
    size_t position = 0;
    while (block->height > 0) {
      const Child* const children = block->template items<Child>();
      const Child* const found =
          std::partition_point(children, children + block->size - 1,
                               [&](const Child& child) { return is_before(LastOf(*child.block)); });
      if (found != children) position += found[-1].end.count;
      block = found->block.get();
    }
    const T* const first = block->template items<T>();
    const T* const found = std::partition_point(first, first + block->size, is_before);
    return {position + static_cast<size_t>(found - first),
            found == first + block->size ? nullptr : found};
  }

  // The highest number of the elements from `begin` to before `end`, or 0. It takes O(log n), plus
  // the blocks that have changed since a reader of any copy last looked at them.
  uint64_t Highest(size_t begin, size_t end) const requires kHasNumbers {
    return begin < end ? HighestIn(*root_, begin, end) : 0;
  }

  // The weight of the first `count` elements.
  uint64_t WeightBefore(size_t count) const {
    if (count == 0) return 0;
    size_t last = count - 1;
    uint64_t weight = 0;
    const Block* block = root_.get();
    while (block->height > 0) {
      const size_t i = ChildFor(*block, last);
      const Extent before = EndOf<Child>(*block, i);
      last -= before.count;
      weight += before.weight;
      block = block->template items<Child>()[i].block.get();
    }
    return weight + EndOf<T>(*block, last + 1).weight;
  }
  // The position p with WeightBefore(p) <= weight < WeightBefore(p + 1), which must exist.
  size_t FindWeight(uint64_t weight) const {
    size_t position = 0;
    const Block* block = root_.get();
    while (block->height > 0) {
      const Child* const children = block->template items<Child>();
      const Child* const found =
          std::partition_point(children, children + block->size,
                               [weight](const Child& child) { return child.end.weight <= weight; });
      const Extent before = EndOf<Child>(*block, static_cast<size_t>(found - children));
      position += before.count;
      weight -= before.weight;
      block = found->block.get();
    }
    const T* const first = block->template items<T>();
    const T* const found = std::partition_point(
        first, first + block->size, [weight](const T& each) { return each.weight_sum <= weight; });
    return position + static_cast<size_t>(found - first);
  }

  // Avoids reallocations while an empty list is filled with `count` elements.
  void Reserve(size_t count) {
    if (!root_ && count > 0) root_ = Make<T>(0, std::min(count, Capacity<T>()));
  }
  void Insert(size_t position, T element) {
    Reserve(1);
    if (IsFull(*root_)) {
      Child only{root_, ExtentOf(*root_)};
      root_ = Pack<Child>(static_cast<uint8_t>(root_->height + 1), {&only, 1}).block;
    }
    const Extent added = OwnExtent(element);
    Ref<Block>* at = &root_;
    while ((*at)->height > 0) {
      const size_t count = ExtentOf(**at).count;
      const size_t i = ChildFor(**at, std::min(position, count - 1));
      if (IsFull(*(*at)->template items<Child>()[i].block)) {
        SplitChild(*at, i);
        continue;
      }
      Block& branch = Own<Child>(*at);
      position -= EndOf<Child>(branch, i).count;
      Shift<Child>(branch, i, added);
      at = &branch.template items<Child>()[i].block;
    }
    InsertItem(*at, position, std::move(element));
  }
  void Erase(size_t position) {
    EraseIn(root_, position);
    while (root_->height > 0 && root_->size == 1) root_ = root_->template items<Child>()[0].block;
    if (root_->size == 0) root_ = {};
  }
  void Replace(size_t position, T element) requires(!WeightedElement<T>) {
    Ref<Block>* at = &root_;
    while ((*at)->height > 0) {
      Block& branch = Own<Child>(*at);
      const size_t i = ChildFor(branch, position);
      position -= EndOf<Child>(branch, i).count;
      at = &branch.template items<Child>()[i].block;
    }
    Own<T>(*at).template items<T>()[position] = std::move(element);
  }

  // Calls visit(const T* before, const T* after) for each difference between two lists that are
  // sorted by `compare` (below, at or above 0). A null pointer means that the element is missing.
  // Shared blocks are skipped, so the cost depends on the differences and not on the size.
  template <typename Compare, typename Visit, typename Same = std::equal_to<>>
  static void Diff(const PersistentList& before, const PersistentList& after, Compare compare,
                   Visit visit, Same same = {}) {
    if (before.SharesWith(after)) return;
    Blocks old_leaves, new_leaves;
    if (before.root_) old_leaves.push_back(before.root_.get());
    if (after.root_) new_leaves.push_back(after.root_.get());
    KeepUnsharedLeaves(old_leaves, new_leaves);
    LeafCursor was{old_leaves}, is{new_leaves};
    while (was.get() != nullptr || is.get() != nullptr) {
      const T* const a = was.get();
      const T* const b = is.get();
      const bool unchanged = a != nullptr && b != nullptr && same(*a, *b);
      const int order = unchanged ? 0 : a == nullptr ? 1 : b == nullptr ? -1 : compare(*a, *b);
      if (!unchanged) visit(order <= 0 ? a : nullptr, order >= 0 ? b : nullptr);
      if (order <= 0) was.Advance();
      if (order >= 0) is.Advance();
    }
  }

 private:
  using Blocks = std::vector<const Block*>;
  struct LeafCursor {
    const T* get() const {
      return leaf < leaves.size() ? leaves[leaf]->template items<T>() + offset : nullptr;
    }
    void Advance() {
      if (++offset < leaves[leaf]->size) return;
      ++leaf;
      offset = 0;
    }

    const Blocks& leaves;
    size_t leaf = 0, offset = 0;
  };

  // Blocks are smaller where copying an element is expensive.
  template <typename Item>
  static constexpr size_t Capacity() {
    if (std::is_same_v<Item, Child> || std::is_trivially_copyable_v<Item>) return 128;
    return sizeof(Item) == sizeof(void*) ? 64 : 32;
  }
  static size_t CapacityOf(const Block& block) {
    return block.height == 0 ? Capacity<T>() : Capacity<Child>();
  }
  static bool IsFull(const Block& block) { return block.size == CapacityOf(block); }

  // The extent of an item that is not in a block yet.
  template <typename Item>
  static Extent OwnExtent(const Item& item) {
    if constexpr (std::is_same_v<Item, Child>) {
      return item.end;
    } else if constexpr (WeightedElement<Item>) {
      return {1, item.weight_sum};
    } else {
      return {1, 0};
    }
  }
  // The extent of a block's first `count` items.
  template <typename Item>
  static Extent EndOf(const Block& block, size_t count) {
    if (count == 0) return {};
    Extent end = OwnExtent(block.template items<Item>()[count - 1]);
    if constexpr (!std::is_same_v<Item, Child>) end.count = static_cast<uint32_t>(count);
    return end;
  }
  static Extent ExtentOf(const Block& block) {
    return block.height == 0 ? EndOf<T>(block, block.size) : EndOf<Child>(block, block.size);
  }
  template <typename Item>
  static void Add(Item& item, Extent by) {
    if constexpr (std::is_same_v<Item, Child>) {
      item.end = item.end + by;
    } else if constexpr (WeightedElement<Item>) {
      item.weight_sum += static_cast<uint32_t>(by.weight);
    }
  }
  // Adds to the running sums from item `first` on.
  template <typename Item>
  static void Shift(Block& block, size_t first, Extent by) {
    for (Item& item : std::span(block.template items<Item>(), block.size).subspan(first)) {
      Add(item, by);
    }
  }

  // Children have similar sizes, so interpolation lands on or next to the right one.
  static size_t ChildFor(const Block& branch, size_t position) {
    const Child* const children = branch.template items<Child>();
    size_t i = position * branch.size / children[branch.size - 1].end.count;
    while (children[i].end.count <= position) ++i;
    while (i > 0 && children[i - 1].end.count > position) --i;
    return i;
  }
  // Also makes `position` relative to the leaf.
  static const Block& LeafFor(const Block& root, size_t& position) {
    const Block* block = &root;
    while (block->height > 0) {
      const size_t i = ChildFor(*block, position);
      position -= EndOf<Child>(*block, i).count;
      block = block->template items<Child>()[i].block.get();
    }
    return *block;
  }
  static uint64_t HighestIn(const Block& block, size_t begin, size_t end) {
    const bool is_whole = end - begin == ExtentOf(block).count;
    uint64_t highest = is_whole ? block.highest.load(std::memory_order_relaxed) : 0;
    if (highest != 0) return highest;
    if (block.height == 0) {
      for (size_t i = begin; i < end; ++i)
        highest = std::max(highest, NumberOf()(block.template items<T>()[i]));
    } else {
      for (size_t i = ChildFor(block, begin); begin < end; ++i) {
        const Child& child = block.template items<Child>()[i];
        const size_t before = EndOf<Child>(block, i).count;
        const size_t last = std::min<size_t>(end, child.end.count);
        highest = std::max(highest, HighestIn(*child.block, begin - before, last - before));
        begin = last;
      }
    }
    if (is_whole) block.highest.store(highest, std::memory_order_relaxed);
    return highest;
  }
  static const T& LastOf(const Block& root) {
    const Block* block = &root;
    while (block->height > 0) block = block->template items<Child>()[block->size - 1].block.get();
    return block->template items<T>()[block->size - 1];
  }

  template <typename Item>
  static Ref<Block> Make(uint8_t height, size_t capacity) {
    static_assert(sizeof(Block) % alignof(Item) == 0);
    void* const memory = ::operator new(sizeof(Block) + capacity * sizeof(Item));
    return Ref<Block>(new (memory) Block(height, capacity));
  }
  // Moves the items, each with its own extent, to a new block.
  template <typename Item>
  static Child Pack(uint8_t height, std::span<Item> items) {
    Child packed{Make<Item>(height, items.size()), {}};
    Block& block = *packed.block;
    for (Item& item : items) {
      const Extent own = OwnExtent(item);
      Add(*new (block.template items<Item>() + block.size++) Item(std::move(item)), packed.end);
      packed.end = packed.end + own;
    }
    return packed;
  }
  template <typename Item>
  static std::vector<Child> PackLevel(uint8_t height, std::vector<Item>& items) {
    const size_t count = (items.size() + Capacity<Item>() - 1) / Capacity<Item>();
    std::vector<Child> level;
    level.reserve(count);
    for (size_t i = 0; i < count; ++i) {
      const size_t first = items.size() * i / count, last = items.size() * (i + 1) / count;
      level.push_back(Pack(height, std::span(items).subspan(first, last - first)));
    }
    return level;
  }
  // Copies the items [first, last) of `from` to the end of `to`, which has room.
  template <typename Item>
  static void Append(Block& to, const Block& from, size_t first, size_t last) {
    const size_t at = to.size;
    const Extent by = EndOf<Item>(to, at) - EndOf<Item>(from, first);
    const Item* const source = from.template items<Item>();
    std::uninitialized_copy(source + first, source + last, to.template items<Item>() + at);
    to.size = static_cast<uint16_t>(at + last - first);
    if (by.count != 0 || by.weight != 0) Shift<Item>(to, at, by);
  }
  // A new block with the items [first, last) of `from`, followed by all of `more` (may be null).
  static Ref<Block> Combine(const Block& from, size_t first, size_t last, const Block* more) {
    const auto combine = [&]<typename Item>(std::type_identity<Item>) {
      Ref<Block> block = Make<Item>(from.height, last - first + (more != nullptr ? more->size : 0));
      Append<Item>(*block, from, first, last);
      if (more != nullptr) Append<Item>(*block, *more, 0, more->size);
      return block;
    };
    return from.height == 0 ? combine(std::type_identity<T>())
                            : combine(std::type_identity<Child>());
  }
  // Replaces the block with a copy if another list holds it, or if it lacks room for `more` items.
  template <typename Item>
  static Block& Own(Ref<Block>& block, size_t more = 0) {
    const size_t size = block->size;
    if (block.unique() && size + more <= block->capacity) {
      if constexpr (kHasNumbers) block->highest.store(0, std::memory_order_relaxed);
      return *block;
    }
    const size_t spare = block.unique() ? size / 4 : 0;
    Ref<Block> copy = Make<Item>(block->height, std::min(size + more + spare, Capacity<Item>()));
    Append<Item>(*copy, *block, 0, size);
    block = std::move(copy);
    return *block;
  }

  // `item` has its own extent. The block is not full.
  template <typename Item>
  static void InsertItem(Ref<Block>& ref, size_t at, Item item) {
    Block& block = Own<Item>(ref, 1);
    Shift<Item>(block, at, OwnExtent(item));
    Add(item, EndOf<Item>(block, at));
    Item* const items = block.template items<Item>();
    Item* const end = items + block.size++;
    new (end) Item();  // NOLINT(bugprone-multi-level-implicit-pointer-conversion)
    std::move_backward(items + at, end, end + 1);
    items[at] = std::move(item);
  }
  // Returns the extent of the item.
  template <typename Item>
  static Extent EraseItem(Ref<Block>& ref, size_t at) {
    Block& block = Own<Item>(ref);
    const Extent erased = EndOf<Item>(block, at + 1) - EndOf<Item>(block, at);
    Item* const items = block.template items<Item>();
    std::move(items + at + 1, items + block.size, items + at);
    std::destroy_at(items + --block.size);
    Shift<Item>(block, at, Extent() - erased);
    return erased;
  }
  static void InsertChild(Ref<Block>& branch, size_t at, Ref<Block> block) {
    const Extent extent = ExtentOf(*block);
    InsertItem(branch, at, Child{std::move(block), extent});
  }
  static void SplitChild(Ref<Block>& branch, size_t i) {
    const Ref<Block> full = branch->template items<Child>()[i].block;
    EraseItem<Child>(branch, i);
    InsertChild(branch, i, Combine(*full, 0, full->size / 2, nullptr));
    InsertChild(branch, i + 1, Combine(*full, full->size / 2, full->size, nullptr));
  }
  // Merges the children i and i + 1 if the result is at most three quarters full.
  static bool MergeChildren(Ref<Block>& branch, size_t i) {
    if (i + 1 >= branch->size) return false;
    const Block& left = *branch->template items<Child>()[i].block;
    const Block& right = *branch->template items<Child>()[i + 1].block;
    if (size_t{left.size} + right.size > CapacityOf(left) * 3 / 4) return false;
    Ref<Block> merged = Combine(left, 0, left.size, &right);
    EraseItem<Child>(branch, i + 1);
    EraseItem<Child>(branch, i);
    InsertChild(branch, i, std::move(merged));
    return true;
  }
  static Extent EraseIn(Ref<Block>& ref, size_t position) {
    if (ref->height == 0) return EraseItem<T>(ref, position);
    Block& branch = Own<Child>(ref);
    const size_t i = ChildFor(branch, position);
    Ref<Block>& child = branch.template items<Child>()[i].block;
    const Extent erased = EraseIn(child, position - EndOf<Child>(branch, i).count);
    Shift<Child>(branch, i, Extent() - erased);
    if (child->size == 0) {
      EraseItem<Child>(ref, i);
    } else if (!MergeChildren(ref, i) && i > 0) {
      MergeChildren(ref, i - 1);
    }
    return erased;
  }

  static void DropShared(Blocks& a, Blocks& b) {
    // Mostly only the blocks on one path differ.
    const auto [a_first, b_first] = std::mismatch(a.begin(), a.end(), b.begin(), b.end());
    a.erase(a.begin(), a_first);
    b.erase(b.begin(), b_first);
    while (!a.empty() && !b.empty() && a.back() == b.back()) {
      a.pop_back();
      b.pop_back();
    }
    if (a.empty() || b.empty() || a.size() + b.size() == 2) return;
    const absl::flat_hash_set<const Block*> in_a(a.begin(), a.end()), in_b(b.begin(), b.end());
    const auto drop = [](Blocks& blocks, const absl::flat_hash_set<const Block*>& others) {
      const auto is_shared = [&others](const Block* block) { return others.contains(block); };
      blocks.erase(std::remove_if(blocks.begin(), blocks.end(), is_shared), blocks.end());
    };
    drop(a, in_b);
    drop(b, in_a);
  }
  // Descends level by level. All blocks in each vector have the same height.
  static void KeepUnsharedLeaves(Blocks& a, Blocks& b) {
    const auto height_of = [](const Blocks& of) { return of.empty() ? 0 : of.front()->height; };
    while (const int height = std::max(height_of(a), height_of(b))) {
      for (Blocks* const blocks : {&a, &b}) {
        if (height_of(*blocks) != height) continue;
        for (const Block* const branch : std::exchange(*blocks, {})) {
          for (const Child& child : std::span(branch->template items<Child>(), branch->size)) {
            blocks->push_back(child.block.get());
          }
        }
      }
      DropShared(a, b);
    }
  }

  Ref<Block> root_;  // Null: empty.
};

}  // namespace pharos
