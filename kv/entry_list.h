// Entries sorted by key, in a list whose copies share structure
// (base/containers/persistent_list.h).
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "base/containers/persistent_list.h"
#include "base/containers/positions.h"
#include "kv/entry.h"

namespace pharos::kv {

using EntryRef = Ref<const Entry>;
struct ModifyIndexOf {
  uint64_t operator()(const EntryRef& entry) const { return entry->modify_index(); }
};
using Entries = PersistentList<EntryRef, ModifyIndexOf>;

class EntryList {
 public:
  using Span = Positions;

  EntryList() = default;
  // `sorted` has no key twice.
  explicit EntryList(std::vector<EntryRef> sorted);

  size_t size() const { return entries_.size(); }
  const Entries& entries() const { return entries_; }
  size_t bytes() const { return bytes_; }
  const Entry& operator[](size_t position) const { return *entries_[position]; }
  // Null if there is none.
  const Entry* Find(std::string_view key) const;
  Span WithPrefix(std::string_view prefix) const;
  Entries::Range In(Span span) const {
    return {entries_.From(span.begin), entries_.From(span.end)};
  }
  Entries::Range all() const { return In({0, size()}); }

  // Adds the entry, or replaces the one with its key.
  void Set(EntryRef entry);
  void Erase(std::string_view key);
  // If many entries go, they are left in `garbage`, so that the caller can free them gradually.
  void Erase(Span span, std::vector<Entries>& garbage);
  void EraseUpToIndex(uint64_t modify_index, std::vector<Entries>& garbage);

 private:
  Entries::Point LowerBound(std::string_view key) const;

  Entries entries_;
  size_t bytes_ = 0;
};

}  // namespace pharos::kv
