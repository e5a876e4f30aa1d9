// Keeps a copy of a cluster's keys up to date, at a cost in proportion to what has changed.
//
// Consul's API has no list of changes, but every prefix has an index, and a prefix is any text. So
// the tree descends from the root into the prefixes whose index is newer than its copy, one
// character at a time, and reads only small prefixes whole.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/import/import_kind.h"

namespace pharos::agent {

// After a semaphore's prefix, the key whose value lists the sessions that hold it.
inline constexpr std::string_view kSemaphoreKey = ".lock";

// False if Consul refuses the key or prefix in a URL, or if it or a proxy would clean the path.
bool FitsInUrl(std::string_view key);

// The content is the flags, a space and the value.
ImportItem MakeKeyItem(const KeyEntry& entry);

class KeyTree {
 public:
  // It has the keys that begin with `prefix`, and with none of `excluded`. Unless `is_source`, the
  // items have no content, and ACLs may hide some.
  KeyTree(const ApiClient& client, std::string prefix, std::vector<std::string> excluded,
          bool is_source);

  // Reads what has changed after `since`, which is an index that was read before the last
  // successful call; 0 reads everything. Adds the names of the differences to `changed`, if given.
  absl::Status Update(uint64_t since, ImportIds* changed);
  const ImportItems& items() const { return items_; }
  ImportItems TakeItems() { return std::move(items_); }

 private:
  struct Range {
    ImportItems::iterator first, last;
    auto begin() const { return first; }
    auto end() const { return last; }
    bool empty() const { return first == last; }
  };

  Range Known(std::string_view prefix);
  bool IsExcluded(std::string_view name) const;
  bool HasExclusionBelow(std::string_view prefix) const;
  bool IsSmall(std::string_view prefix);
  // Where a list of names is best cut; nullopt if the list would be long anyway.
  std::optional<std::string> SeparatorFor(const std::string& prefix);

  absl::Status Descend(const std::string& prefix);
  absl::Status DescendByNames(const std::string& prefix, const std::string& list);
  absl::Status DescendByCharacters(const std::string& prefix);
  absl::Status ReadPrefix(const std::string& prefix);
  // In transactions, whose keys need not fit into a URL.
  absl::Status ReadPrefixes(std::span<const std::string> prefixes);
  absl::Status ReadExactKey(const std::string& name);
  // Makes the sorted `entries` the content of the range.
  absl::Status Replace(Range range, std::span<KeyEntry> entries);

  const ApiClient& client_;
  const std::string prefix_;
  const std::vector<std::string> excluded_;
  const bool is_source_;
  ImportItems items_;
  // During an Update.
  uint64_t since_ = 0;
  ImportIds* changed_ = nullptr;
  size_t probes_left_ = 0;
};

}  // namespace pharos::agent
