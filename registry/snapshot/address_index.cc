#include "registry/snapshot/address_index.h"

#include <algorithm>
#include <array>
#include <bit>
#include <functional>
#include <utility>

#include "absl/container/inlined_vector.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

// Takes `before` (null: nothing) out of a list sorted by name, and puts `after` (null: nothing) in.
template <typename T>
void ReplaceByName(PersistentList<Ref<const T>>& list, const T* before, const Ref<const T>* after) {
  // The address of a record tells it from thousands with the same name.
  const auto find = [&list](const T* record) {
    return list.PartitionPoint([record](const Ref<const T>& each) {
      const int order = CompareIgnoringCase(each->name, record->name);
      if (order != 0) return order < 0;
      return each->name != record->name ? each->name < record->name
                                        : std::less<const T*>()(each.get(), record);
    });
  };
  if (before != nullptr) {
    const auto at = find(before);
    if (at.element != nullptr && at.element->get() == before) list.Erase(at.position);
  }
  if (after != nullptr) list.Insert(find(after->get()).position, *after);
}

template <typename T>
AddressHolders::Range<T> RangeOfOne(const Ref<const T>* holder) {
  using Iterator = typename PersistentList<Ref<const T>>::Iterator;
  return {Iterator(holder), Iterator()};
}

template <typename Map, typename Key>
void PrefetchAll(const Map& map, std::span<const Key> keys) {
  absl::InlinedVector<typename Map::Cursor, 16> cursors;
  for (const Key& key : keys) cursors.push_back(map.Start(HashKey(key)));
  for (auto& cursor : cursors) Map::PrefetchShard(cursor);
  for (auto& cursor : cursors) Map::PrefetchEntry(cursor);
}

}  // namespace

AddressIndex::V4Key AddressIndex::KeyOf(const IpAddress& v4) {
  std::array<uint8_t, sizeof(V4Key)> octets{};
  std::ranges::copy(v4.octets(), octets.begin());
  return std::bit_cast<V4Key>(octets);
}

const AddressIndex::Holder* AddressIndex::FindHolder(const IpAddress& address) const {
  return address.is_v4() ? v4_.Find(KeyOf(address)) : v6_.Find(address);
}

[[gnu::flatten]] AddressHolders AddressIndex::Find(const IpAddress& address) const {
  const Holder* const found = FindHolder(address);
  if (found == nullptr) return {};
  if (const auto* node = std::get_if<Ref<const Node>>(found)) return {RangeOfOne(node), {}};
  if (const auto* service = std::get_if<Ref<const Service>>(found)) {
    return {{}, RangeOfOne(service)};
  }
  const Several& several = *std::get<Ref<const Several>>(*found);
  return {{several.nodes.begin(), several.nodes.end()},
          {several.services.begin(), several.services.end()}};
}

void AddressIndex::Prefetch(std::span<const IpAddress> addresses) const {
  absl::InlinedVector<V4Key, 16> v4;
  absl::InlinedVector<IpAddress, 1> v6;
  for (const IpAddress& address : addresses) {
    if (address.is_v4()) {
      v4.push_back(KeyOf(address));
    } else {
      v6.push_back(address);
    }
  }
  PrefetchAll<decltype(v4_), V4Key>(v4_, v4);
  PrefetchAll<decltype(v6_), IpAddress>(v6_, v6);
}

void AddressIndex::Set(const IpAddress& address, Holder holder) {
  if (address.is_v4()) {
    v4_.Set(KeyOf(address), std::move(holder));
  } else {
    v6_.Set(address, std::move(holder));
  }
}

template <typename T>
int AddressIndex::ReplaceIn(PersistentList<Ref<const T>> Several::*list, const IpAddress& address,
                            const T* before, const Ref<const T>* after) {
  const Holder* const was = FindHolder(address);
  const bool known = was != nullptr;
  Several several;
  if (const auto* node = std::get_if<Ref<const Node>>(was)) several.nodes.Insert(0, *node);
  if (const auto* one = std::get_if<Ref<const Service>>(was)) several.services.Insert(0, *one);
  if (const auto* more = std::get_if<Ref<const Several>>(was)) several = **more;
  ReplaceByName(several.*list, before, after);
  const size_t count = several.nodes.size() + several.services.size();
  if (count == 0) {
    if (known && address.is_v4()) v4_.Erase(KeyOf(address));
    if (known && address.is_v6()) v6_.Erase(address);
  } else if (count > 1) {
    Set(address, MakeRef<const Several>(std::move(several)));
  } else if (!several.nodes.empty()) {
    Set(address, several.nodes[0]);
  } else {
    Set(address, several.services[0]);
  }
  return static_cast<int>(count > 0) - static_cast<int>(known);
}

int AddressIndex::Replace(const IpAddress& address, const Node* before,
                          const Ref<const Node>* after) {
  return ReplaceIn(&Several::nodes, address, before, after);
}

int AddressIndex::Replace(const IpAddress& address, const Service* before,
                          const Ref<const Service>* after) {
  return ReplaceIn(&Several::services, address, before, after);
}

}  // namespace pharos::registry
