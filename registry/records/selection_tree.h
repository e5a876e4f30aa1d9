// The form of a Selection in a large service. registry/records/record_trees.h builds and updates
// it.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "absl/numeric/int128.h"
#include "base/containers/persistent_list.h"
#include "registry/records/types.h"

namespace pharos::registry {

// A sort key of tier, region and zone, in this order, so that the instances of each are
// adjacent. Region and zone are 31-bit hashes that are the same in every process.
using Place = uint64_t;
inline constexpr Place kPlacesInRegion = Place{1} << 31;
inline constexpr Place kPlacesInTier = Place{1} << 62;
Place PlaceOf(Tier tier, std::string_view region, std::string_view zone);

// Borrows the instances.
struct SelectionTree {
  // One record of an answer.
  struct Entry {
    Place place;
    const Instance* instance;
    uint32_t weight_sum;
    std::array<uint8_t, 4> v4;  // A copy of the instance's, which saves A queries a cache miss.
  };
  // An instance that produces a record, or would if no other had the same one.
  struct Member {
    const Instance* instance;
    uint32_t hash;  // Of the record's key.
    uint32_t weight_sum;
  };

  // By place, then by InstanceKey.
  PersistentList<Entry> entries;
  // By record, then by tier and InstanceKey: the first of each record has the entry. Empty in
  // selections that do not remove duplicates.
  PersistentList<Member> members;
  // The sum of the squares of the entries' weights, which shows whether all weights are equal.
  absl::uint128 squares = 0;
};

// The order of SelectionTree::entries: below, at or above 0.
int Compare(const SelectionTree::Entry& a, const SelectionTree::Entry& b);

}  // namespace pharos::registry
