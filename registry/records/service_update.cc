#include "registry/records/service_update.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "registry/records/record_trees.h"
#include "registry/records/records.h"

namespace pharos::registry {
namespace {

// When more than one in this many instances changes, rebuilding is cheaper than updating. For the
// same reason, ServiceEntry::steps is no longer than that.
constexpr size_t kRebuildRatio = 8;

// In lower case, each once.
std::vector<std::string> TagsOf(const Instance* instance) {
  std::vector<std::string> tags;
  if (instance == nullptr) return tags;
  tags.reserve(instance->service->tags.size());
  for (const std::string& tag : instance->service->tags) tags.push_back(LowerCase(tag));
  std::ranges::sort(tags);
  tags.erase(std::unique(tags.begin(), tags.end()), tags.end());
  return tags;
}

// For ServiceEntry::reversed_tags; nullopt if the tag has no dot.
std::optional<std::string> ReversedIfDotted(const std::string& tag) {
  if (tag.find('.') == std::string::npos) return std::nullopt;
  return std::string(tag.rbegin(), tag.rend());
}

// Changes of ServiceEntry::spellings. The keys borrow from the instances.
using SpellingKey = std::pair<std::string_view, std::optional<std::string_view>>;
using SpellingCounts = std::map<SpellingKey, int>;

void CountSpellings(const Instance* instance, int change, SpellingCounts& counts) {
  if (instance == nullptr) return;
  const Service& service = *instance->service;
  counts[{service.name, std::nullopt}] += change;
  for (const std::string& tag : service.tags) counts[{service.name, tag}] += change;
}

Spelling MakeSpelling(const SpellingKey& key, int count) {
  return {std::string(key.first), std::optional<std::string>(key.second),
          static_cast<uint32_t>(count)};
}

void UpdateSpellings(const SpellingCounts& counts, PersistentList<Spelling>& spellings) {
  const auto key_of = [](const Spelling& each) { return SpellingKey(each.name, each.tag); };
  for (const auto& counted : counts) {
    if (counted.second == 0) continue;
    const SpellingKey& key = counted.first;
    const auto at = spellings.PartitionPoint([&](const auto& each) { return key_of(each) < key; });
    if (at.element == nullptr || key_of(*at.element) != key) {
      spellings.Insert(at.position, MakeSpelling(key, counted.second));
    } else if (const int count = static_cast<int>(at.element->count) + counted.second; count > 0) {
      spellings.Replace(at.position, MakeSpelling(key, count));
    } else {
      spellings.Erase(at.position);
    }
  }
}

// The instances after the changes, in order.
std::vector<Ref<const Instance>> MergeInstances(const ServiceEntry* before,
                                                std::span<const InstanceChange> changes) {
  std::vector<Ref<const Instance>> instances;
  instances.reserve((before == nullptr ? 0 : before->instances.size()) + changes.size());
  auto change = changes.begin();
  const auto take_change = [&] {
    if (change->instance) instances.push_back(change->instance);
    ++change;
  };
  if (before != nullptr) {
    for (const Ref<const Instance>& instance : before->instances) {
      const InstanceKey key = KeyOf(*instance);
      while (change != changes.end() && Compare(change->key(), key) < 0) take_change();
      if (change != changes.end() && Compare(change->key(), key) == 0) {
        take_change();
      } else {
        instances.push_back(instance);
      }
    }
  }
  while (change != changes.end()) take_change();
  return instances;
}

// Fills `all` and `by_tag`. `make` returns the records of the instances at some positions.
template <typename Make>
void FillRecordSets(ServiceEntry& entry, Make make) {
  std::vector<uint32_t> everyone;
  std::map<std::string, std::vector<uint32_t>> tagged;
  for (const Ref<const Instance>& instance : entry.instances) {
    const auto position = static_cast<uint32_t>(everyone.size());
    everyone.push_back(position);
    for (const std::string& tag : instance->service->tags) {
      std::vector<uint32_t>& positions = tagged[LowerCase(tag)];
      if (positions.empty() || positions.back() != position) positions.push_back(position);
    }
  }
  entry.all = make(everyone);
  std::vector<TagRecords> by_tag;
  by_tag.reserve(tagged.size());
  for (const auto& [tag, positions] : tagged) {
    by_tag.push_back({tag, positions.size() == everyone.size() ? entry.all : make(positions)});
  }
  entry.by_tag = PersistentList<TagRecords>(std::move(by_tag));
}

void FillSmallService(ServiceEntry& entry, SelectionPool& pool) {
  const InstanceList instances(entry.instances);
  FillRecordSets(entry, [&](const std::vector<uint32_t>& positions) {
    return MakeRecordSet(instances, positions, pool);
  });
  entry.ready = ReadyRecords::Make(instances);
}

void FillLargeService(ServiceEntry& entry) {
  std::vector<const Instance*> all, some;
  SpellingCounts counts;
  for (const Ref<const Instance>& instance : entry.instances) {
    all.push_back(instance.get());
    CountSpellings(instance.get(), 1, counts);
  }
  FillRecordSets(entry, [&](const std::vector<uint32_t>& positions) {
    some.clear();
    for (const uint32_t position : positions) some.push_back(all[position]);
    return MakeRecordTrees(some);
  });
  std::vector<Spelling> spellings;
  spellings.reserve(counts.size());
  for (const auto& [key, count] : counts) spellings.push_back(MakeSpelling(key, count));
  entry.spellings = PersistentList<Spelling>(std::move(spellings));
  std::vector<std::string> reversed;
  for (const TagRecords& each : entry.by_tag) {
    if (auto tag = ReversedIfDotted(each.tag)) reversed.push_back(*std::move(tag));
  }
  std::ranges::sort(reversed);
  entry.reversed_tags = PersistentList<std::string>(std::move(reversed));
}

// Returns the instance that had the key; null if there was none.
Ref<const Instance> ApplyToInstances(const InstanceChange& change, InstanceSequence& instances) {
  const InstanceKey key = change.key();
  const auto at =
      instances.PartitionPoint([&key](const auto& each) { return Compare(KeyOf(*each), key) < 0; });
  if (at.element == nullptr || Compare(KeyOf(**at.element), key) != 0) {
    if (change.instance) instances.Insert(at.position, change.instance);
    return {};
  }
  Ref<const Instance> before = *at.element;
  if (change.instance) {
    instances.Replace(at.position, change.instance);
  } else {
    instances.Erase(at.position);
  }
  return before;
}

void IndexDottedTag(const std::string& tag, bool add, PersistentList<std::string>& reversed_tags) {
  std::optional<std::string> reversed = ReversedIfDotted(tag);
  if (!reversed) return;
  const size_t position =
      reversed_tags.PartitionPoint([&](const auto& each) { return each < *reversed; }).position;
  if (add) {
    reversed_tags.Insert(position, *std::move(reversed));
  } else {
    reversed_tags.Erase(position);
  }
}

struct TagChange {
  std::vector<const Instance*> removed, added;
};

// `entry.all` is up to date.
void UpdateTag(const std::string& tag, const TagChange& change, ServiceEntry& entry) {
  const auto at = entry.by_tag.PartitionPoint([&](const auto& each) { return each.tag < tag; });
  const bool existed = at.element != nullptr && at.element->tag == tag;
  RecordSet records = existed ? at.element->records : RecordSet();
  const size_t size = records.everyone.size() + change.added.size() - change.removed.size();
  if (existed != (size > 0)) IndexDottedTag(tag, !existed, entry.reversed_tags);
  if (size == 0) return entry.by_tag.Erase(at.position);
  if (size == entry.instances.size()) {
    records = entry.all;
  } else {
    RecordTreesEditor editor(records);
    for (const Instance* instance : change.removed) editor.Replace(instance, nullptr);
    for (const Instance* instance : change.added) editor.Replace(nullptr, instance);
    records = std::move(editor).Finish();
  }
  if (existed) {
    entry.by_tag.Replace(at.position, {tag, std::move(records)});
  } else {
    entry.by_tag.Insert(at.position, {tag, std::move(records)});
  }
}

// The steps of one version are dropped together.
void DropOldSteps(ServiceEntry& entry) {
  while (entry.steps.size() > entry.instances.size() / kRebuildRatio) {
    const uint64_t oldest = entry.steps[0].from;
    while (!entry.steps.empty() && entry.steps[0].from == oldest) entry.steps.Erase(0);
  }
}

std::unique_ptr<ServiceEntry> UpdateLargeService(const ServiceEntry& before,
                                                 std::span<const InstanceChange> changes) {
  auto entry = std::make_unique<ServiceEntry>(before);
  RecordTreesEditor all(before.all);
  std::map<std::string, TagChange> tags;
  SpellingCounts spellings;
  for (const InstanceChange& change : changes) {
    // `before` keeps it alive.
    Ref<const Instance> replaced = ApplyToInstances(change, entry->instances);
    const Instance* const was = replaced.get();
    const Instance* const is = change.instance.get();
    entry->steps.Insert(entry->steps.size(),
                        {before.identity.value(), std::move(replaced), change.instance});
    all.Replace(was, is);
    for (std::string& tag : TagsOf(was)) tags[std::move(tag)].removed.push_back(was);
    for (std::string& tag : TagsOf(is)) tags[std::move(tag)].added.push_back(is);
    CountSpellings(was, -1, spellings);
    CountSpellings(is, 1, spellings);
  }
  entry->all = std::move(all).Finish();
  for (const auto& [tag, change] : tags) UpdateTag(tag, change, *entry);
  UpdateSpellings(spellings, entry->spellings);
  DropOldSteps(*entry);
  return entry;
}

}  // namespace

std::unique_ptr<ServiceEntry> UpdateService(const std::string& name, const ServiceEntry* before,
                                            std::span<const InstanceChange> changes,
                                            SelectionPool& pool) {
  const size_t size = before == nullptr ? 0 : before->instances.size();
  if (size > kSmallServiceMax + changes.size() && changes.size() <= size / kRebuildRatio) {
    return UpdateLargeService(*before, changes);
  }
  std::vector<Ref<const Instance>> instances = MergeInstances(before, changes);
  if (instances.empty()) return nullptr;
  auto entry = std::make_unique<ServiceEntry>();
  entry->name = name;
  entry->instances = InstanceSequence(std::move(instances));
  if (entry->instances.size() > kSmallServiceMax) {
    FillLargeService(*entry);
  } else {
    FillSmallService(*entry, pool);
  }
  return entry;
}

}  // namespace pharos::registry
