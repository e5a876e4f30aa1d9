#include "dns/answer/choice/chosen_instances.h"

#include <numeric>
#include <utility>

#include "registry/records/record_trees.h"
#include "registry/records/records.h"

namespace pharos::dns {
namespace {

std::shared_ptr<const ChosenInstances> FollowSteps(const ChosenInstances& before,
                                                   const registry::ServiceEntry::Steps& steps,
                                                   InstanceFilter filter) {
  registry::RecordTreesEditor editor(before.records);
  for (const registry::InstanceStep& step : steps) {
    const bool removes = step.before && editor.Contains(*step.before);
    const bool adds = step.after && filter(*step.after);
    editor.Replace(removes ? step.before.get() : nullptr, adds ? step.after.get() : nullptr);
  }
  return std::make_shared<ChosenInstances>(std::move(editor).Finish());
}

}  // namespace

ChosenInstances::ChosenInstances(std::vector<const registry::Instance*> chosen) {
  if (chosen.size() > registry::kSmallServiceMax) {
    records = registry::MakeRecordTrees(chosen);
    return;
  }
  instances = std::move(chosen);
  std::vector<uint32_t> everyone(instances.size());
  std::iota(everyone.begin(), everyone.end(), 0);
  registry::SelectionPool pool;
  records = registry::MakeRecordSet(registry::InstanceList(instances), everyone, pool);
}

size_t ChosenInstances::bytes() const {
  // A pointer, and a position and a sum of weights in each of up to six selections.
  constexpr size_t kInArrays = sizeof(void*) + 6 * (sizeof(uint32_t) + sizeof(uint64_t));
  // An entry and a member in each of typically three selections, and the selections themselves.
  constexpr size_t kInTrees =
      3 * (sizeof(registry::SelectionTree::Entry) + sizeof(registry::SelectionTree::Member));
  constexpr size_t kTreeRoots = 384;
  if (records.everyone.tree() == nullptr) return sizeof *this + instances.size() * kInArrays;
  return sizeof *this + kTreeRoots + records.everyone.size() * kInTrees;
}

std::shared_ptr<const ChosenInstances> FilterService(const registry::ServiceEntry& service,
                                                     InstanceFilter filter) {
  std::vector<const registry::Instance*> chosen;
  for (const auto& instance : service.instances) {
    if (filter(*instance)) chosen.push_back(instance.get());
  }
  if (!service.is_large()) return std::make_shared<ChosenInstances>(std::move(chosen));
  return std::make_shared<ChosenInstances>(registry::MakeRecordTrees(chosen));
}

std::shared_ptr<const ChosenInstances> SubsetCache::Find(const std::string& key,
                                                         const registry::ServiceEntry& service,
                                                         InstanceFilter filter) {
  Entry entry{.chosen = nullptr,
              .service_identity = service.identity.value(),
              .is_of_large = service.is_large()};
  if (const auto found = entries_.find(key); found != entries_.end()) {
    const Entry& old = found->second;
    if (old.service_identity == entry.service_identity) return old.chosen;
    const auto steps = service.StepsSince(old.service_identity);
    if (steps && old.is_of_large) entry.chosen = FollowSteps(*old.chosen, *steps, filter);
    SetSize(size_ - old.bytes);
    entries_.erase(found);
  }
  if (entry.chosen == nullptr) entry.chosen = FilterService(service, filter);
  // The table is up to half empty.
  entry.bytes = 2 * sizeof(decltype(entries_)::value_type) + key.size() + entry.chosen->bytes();
  if (size_ + entry.bytes > bytes_max_) {
    entries_.clear();
    SetSize(0);
  }
  SetSize(size_ + entry.bytes);
  return entries_.emplace(key, std::move(entry)).first->second.chosen;
}

void SubsetCache::SetSize(size_t size) {
  bytes_.Set(bytes_.value() - std::exchange(size_, size) + size);
}

}  // namespace pharos::dns
