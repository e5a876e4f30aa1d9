#include "kv/entry_list.h"

#include <algorithm>
#include <utility>

namespace pharos::kv {
namespace {

// Erasing one entry costs about as much as copying this many into a new list.
constexpr size_t kCopiesPerErase = 16;

}  // namespace

EntryList::EntryList(std::vector<EntryRef> sorted) {
  for (const EntryRef& entry : sorted) bytes_ += entry->bytes();
  entries_ = Entries(std::move(sorted));
}

Entries::Point EntryList::LowerBound(std::string_view key) const {
  return entries_.PartitionPoint([key](const EntryRef& entry) { return entry->key() < key; });
}

const Entry* EntryList::Find(std::string_view key) const {
  const EntryRef* const found = LowerBound(key).element;
  return found != nullptr && (*found)->key() == key ? found->get() : nullptr;
}

EntryList::Span EntryList::WithPrefix(std::string_view prefix) const {
  const auto is_before_end = [prefix](const EntryRef& entry) {
    return entry->key().substr(0, prefix.size()) <= prefix;
  };
  return {LowerBound(prefix).position, entries_.PartitionPoint(is_before_end).position};
}

void EntryList::Set(EntryRef entry) {
  const auto [position, found] = LowerBound(entry->key());
  bytes_ += entry->bytes();
  if (found == nullptr || (*found)->key() != entry->key()) {
    return entries_.Insert(position, std::move(entry));
  }
  bytes_ -= (*found)->bytes();
  entries_.Replace(position, std::move(entry));
}

void EntryList::Erase(std::string_view key) {
  const auto [position, found] = LowerBound(key);
  if (found == nullptr || (*found)->key() != key) return;
  bytes_ -= (*found)->bytes();
  entries_.Erase(position);
}

void EntryList::Erase(Span span, std::vector<Entries>& garbage) {
  if (span.size() * kCopiesPerErase < size()) {
    while (span.end > span.begin) {
      bytes_ -= entries_[--span.end]->bytes();
      entries_.Erase(span.end);
    }
    return;
  }
  std::vector<EntryRef> kept;
  kept.reserve(size() - span.size());
  std::ranges::copy(In({0, span.begin}), std::back_inserter(kept));
  std::ranges::copy(In({span.end, size()}), std::back_inserter(kept));
  garbage.push_back(std::exchange(*this, EntryList(std::move(kept))).entries_);
}

void EntryList::EraseUpToIndex(uint64_t modify_index, std::vector<Entries>& garbage) {
  std::vector<EntryRef> kept;
  std::ranges::copy_if(all(), std::back_inserter(kept), [modify_index](const EntryRef& entry) {
    return entry->modify_index() > modify_index;
  });
  if (kept.size() == size()) return;
  garbage.push_back(std::exchange(*this, EntryList(std::move(kept))).entries_);
}

}  // namespace pharos::kv
