#include "registry/records/record_trees.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <utility>
#include <vector>

#include "absl/hash/hash.h"
#include "base/text/text.h"
#include "registry/records/record_keys.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

using TreeEntry = SelectionTree::Entry;
using TreeMember = SelectionTree::Member;

// The limit of PersistentList. It takes more than 512 instances of the highest weight on one
// address to reach it.
constexpr uint64_t kRecordWeightMax = (uint64_t{1} << 25) - 1;

// FNV-1a, reduced to 31 bits.
uint64_t HashLocality(std::string_view text) {
  const uint64_t hash = StableHash(text);
  return (hash ^ (hash >> 32)) % kPlacesInRegion;
}

std::optional<AddressKey> KeyForA(const Instance& instance) {
  return KeyOfAddress(instance.dns, instance.dns.for_a);
}
std::optional<AddressKey> KeyForAaaa(const Instance& instance) {
  return KeyOfAddress(instance.dns, instance.dns.for_aaaa);
}
std::optional<AddressKey> KeyForAny(const Instance& instance) {
  return KeyOfAddress(instance.dns, instance.dns.for_any);
}
bool AnyIsA(const Instance& instance) { return KeyForAny(instance) == KeyForA(instance); }
bool HasHostName(const Instance& instance) { return !instance.dns.name_wire.empty(); }

TreeEntry MakeEntry(const Instance& instance, uint64_t weight) {
  const LocalityView locality = LocalityOf(instance);
  return {.place = PlaceOf(instance.tier, locality.region, locality.zone),
          .instance = &instance,
          .weight_sum = static_cast<uint32_t>(std::min(weight, kRecordWeightMax)),
          .v4 = instance.dns.v4};
}

absl::uint128 SquareOfWeight(const TreeEntry& entry) {
  return absl::uint128(entry.weight_sum) * entry.weight_sum;
}

PersistentList<TreeEntry>::Point FindEntry(const SelectionTree& tree, const TreeEntry& entry) {
  return tree.entries.PartitionPoint(
      [&entry](const TreeEntry& each) { return Compare(each, entry) < 0; });
}

void ChangeEntry(SelectionTree& tree, const Instance& instance, uint64_t weight, bool add) {
  const TreeEntry entry = MakeEntry(instance, weight);
  const size_t position = FindEntry(tree, entry).position;
  if (add) {
    tree.entries.Insert(position, entry);
    tree.squares += SquareOfWeight(entry);
  } else {
    tree.entries.Erase(position);
    tree.squares -= SquareOfWeight(entry);
  }
}

// The instance that stands for a record, and the weight of all with its record and tier.
struct Representative {
  const Instance* instance = nullptr;
  uint64_t weight = 0;
  friend bool operator==(const Representative&, const Representative&) = default;
};

// Adds or removes an instance in a selection that has one entry for each key.
template <typename KeyFor>
void ChangeMember(SelectionTree& tree, KeyFor key_for, const Instance& instance, bool add) {
  const auto key = key_for(instance);
  if (!key) return;
  const auto hash = static_cast<uint32_t>(absl::HashOf(*key));
  // The first member that has a later key, or this key and fails `is_before`.
  const auto find = [&](auto is_before) {
    return tree.members.PartitionPoint([&](const TreeMember& member) {
      if (member.hash != hash) return member.hash < hash;
      const auto other = key_for(*member.instance);
      return other == key ? is_before(*member.instance) : *other < *key;
    });
  };
  const auto find_representative = [&]() -> Representative {
    const auto first = find([](const Instance&) { return false; });
    if (first.element == nullptr || key_for(*first.element->instance) != key) return {};
    const Tier tier = first.element->instance->tier;
    const auto last = find([tier](const Instance& other) { return other.tier <= tier; });
    return {first.element->instance,
            tree.members.WeightBefore(last.position) - tree.members.WeightBefore(first.position)};
  };

  const Representative before = find_representative();
  const size_t position = find([&instance](const Instance& other) {
                            if (other.tier != instance.tier) return other.tier < instance.tier;
                            return Compare(KeyOf(other), KeyOf(instance)) < 0;
                          }).position;
  if (add) {
    tree.members.Insert(position, {&instance, hash, instance.srv_weight});
  } else {
    tree.members.Erase(position);
  }
  const Representative after = find_representative();
  if (before == after) return;
  if (before.instance != nullptr) ChangeEntry(tree, *before.instance, before.weight, false);
  if (after.instance != nullptr) ChangeEntry(tree, *after.instance, after.weight, true);
}

// Builds all trees of a set from one sorted list of entries.
class TreeBuilder {
 public:
  explicit TreeBuilder(std::span<const Instance* const> instances)
      : instances_(instances), order_(instances.size()) {
    entries_.reserve(instances.size());
    for (const Instance* each : instances) entries_.push_back(MakeEntry(*each, each->srv_weight));
    std::iota(order_.begin(), order_.end(), 0);
    std::ranges::stable_sort(order_, {}, [this](uint32_t i) { return entries_[i].place; });
  }

  // `weight_of(i)` is the weight of the entry for instance i, or nullopt if it has none.
  template <typename WeightOf>
  SelectionTree Select(WeightOf weight_of) const {
    SelectionTree tree;
    std::vector<TreeEntry> selected;
    for (const uint32_t i : order_) {
      const std::optional<uint64_t> weight = weight_of(i);
      if (!weight) continue;
      TreeEntry& entry = selected.emplace_back(entries_[i]);
      entry.weight_sum = static_cast<uint32_t>(std::min(*weight, kRecordWeightMax));
      tree.squares += SquareOfWeight(entry);
    }
    tree.entries = PersistentList<TreeEntry>(std::move(selected));
    return tree;
  }

  template <typename KeyFor>
  SelectionTree SelectDistinct(KeyFor key_for) const {
    struct Keyed {
      uint32_t hash, index;
    };
    std::vector<Keyed> keyed;
    for (uint32_t i = 0; i < instances_.size(); ++i) {
      const auto key = key_for(*instances_[i]);
      if (key) keyed.push_back({static_cast<uint32_t>(absl::HashOf(*key)), i});
    }
    if (keyed.empty()) return {};
    const auto key_of = [&](Keyed each) { return *key_for(*instances_[each.index]); };
    const auto tier_of = [this](Keyed each) { return instances_[each.index]->tier; };
    std::ranges::sort(keyed, [&](Keyed a, Keyed b) {
      if (a.hash != b.hash) return a.hash < b.hash;
      return std::tuple(key_of(a), tier_of(a), a.index) <
             std::tuple(key_of(b), tier_of(b), b.index);
    });
    std::vector<std::optional<uint64_t>> weights(instances_.size());
    std::vector<TreeMember> members;
    members.reserve(keyed.size());
    Keyed first = keyed.front();
    for (const Keyed each : keyed) {
      if (each.hash != first.hash || key_of(each) != key_of(first)) first = each;
      const Instance* const instance = instances_[each.index];
      members.push_back({instance, each.hash, instance->srv_weight});
      if (tier_of(each) != tier_of(first)) continue;
      weights[first.index] = weights[first.index].value_or(0) + instance->srv_weight;
    }
    SelectionTree tree = Select([&weights](uint32_t i) { return weights[i]; });
    tree.members = PersistentList<TreeMember>(std::move(members));
    return tree;
  }

 private:
  std::span<const Instance* const> instances_;
  std::vector<TreeEntry> entries_;  // By instance.
  std::vector<uint32_t> order_;     // Of the instances, by place.
};

SelectionTree TreeOf(const Selection& selection) {
  return selection.tree() == nullptr ? SelectionTree() : *selection.tree();
}

// A subset of the same size has the same entries, which are then stored once.
Selection MakeSubset(SelectionTree tree, const Selection& everyone) {
  if (tree.entries.empty()) return {};
  if (tree.entries.size() == everyone.size()) tree.entries = everyone.tree()->entries;
  return Selection(std::move(tree));
}

}  // namespace

Place PlaceOf(Tier tier, std::string_view region, std::string_view zone) {
  return static_cast<Place>(tier) * kPlacesInTier + HashLocality(region) * kPlacesInRegion +
         HashLocality(zone);
}

int Compare(const SelectionTree::Entry& a, const SelectionTree::Entry& b) {
  if (a.place != b.place) return a.place < b.place ? -1 : 1;
  return Compare(KeyOf(*a.instance), KeyOf(*b.instance));
}

RecordSet MakeRecordTrees(std::span<const Instance* const> instances) {
  const TreeBuilder builder(instances);
  using Weight = std::optional<uint64_t>;
  RecordSet set;
  set.everyone = Selection(builder.Select([&](uint32_t i) { return instances[i]->srv_weight; }));
  set.a = MakeSubset(builder.SelectDistinct(KeyForA), set.everyone);
  set.aaaa = MakeSubset(builder.SelectDistinct(KeyForAaaa), set.everyone);
  set.any = std::ranges::all_of(instances, [](const Instance* each) { return AnyIsA(*each); })
                ? set.a
                : MakeSubset(builder.SelectDistinct(KeyForAny), set.everyone);
  set.srv = MakeSubset(builder.SelectDistinct(KeyOfSrv), set.everyone);
  const auto weight_if_named = [&](uint32_t i) {
    return HasHostName(*instances[i]) ? Weight(instances[i]->srv_weight) : Weight();
  };
  set.names = MakeSubset(builder.Select(weight_if_named), set.everyone);
  return set;
}

RecordTreesEditor::RecordTreesEditor(const RecordSet& before)
    : everyone_(TreeOf(before.everyone)),
      a_(TreeOf(before.a)),
      aaaa_(TreeOf(before.aaaa)),
      any_(TreeOf(before.any)),
      srv_(TreeOf(before.srv)),
      names_(TreeOf(before.names)),
      any_is_a_(before.any.SharesWith(before.a)) {}

bool RecordTreesEditor::Contains(const Instance& instance) const {
  const TreeEntry* const found = FindEntry(everyone_, MakeEntry(instance, 0)).element;
  return found != nullptr && found->instance == &instance;
}

void RecordTreesEditor::Replace(const Instance* before, const Instance* after) {
  if (before != nullptr) Change(*before, false);
  if (after != nullptr) Change(*after, true);
}

void RecordTreesEditor::Change(const Instance& instance, bool add) {
  if (any_is_a_ && !AnyIsA(instance)) {
    any_ = a_;
    any_is_a_ = false;
  }
  ChangeEntry(everyone_, instance, instance.srv_weight, add);
  ChangeMember(a_, KeyForA, instance, add);
  ChangeMember(aaaa_, KeyForAaaa, instance, add);
  if (!any_is_a_) ChangeMember(any_, KeyForAny, instance, add);
  ChangeMember(srv_, KeyOfSrv, instance, add);
  if (HasHostName(instance)) ChangeEntry(names_, instance, instance.srv_weight, add);
}

RecordSet RecordTreesEditor::Finish() && {
  RecordSet set;
  set.everyone = Selection(std::move(everyone_));
  set.a = MakeSubset(std::move(a_), set.everyone);
  set.aaaa = MakeSubset(std::move(aaaa_), set.everyone);
  set.any = any_is_a_ ? set.a : MakeSubset(std::move(any_), set.everyone);
  set.srv = MakeSubset(std::move(srv_), set.everyone);
  set.names = MakeSubset(std::move(names_), set.everyone);
  return set;
}

}  // namespace pharos::registry
