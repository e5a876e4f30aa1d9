#include "registry/records/service_entry.h"

#include <algorithm>

namespace pharos::registry {

bool IsOneLabel(std::string_view name) {
  constexpr size_t kLabelBytesMax = 63;
  return name.size() <= kLabelBytesMax && name.find('.') == std::string_view::npos;
}

bool ServiceEntry::IsRegular() const {
  return all.srv.passing_count() == instances.size() && IsOneLabel(name);
}

bool ServiceEntry::IsSpelled(std::string_view spelling) const {
  if (!is_large()) {
    return std::ranges::any_of(
        instances, [spelling](const auto& each) { return each->service->name == spelling; });
  }
  const Spelling* const found =
      spellings.PartitionPoint([spelling](const Spelling& each) { return each.name < spelling; })
          .element;
  return found != nullptr && found->name == spelling;
}

const RecordSet* ServiceEntry::FindTag(std::string_view tag) const {
  const TagRecords* const found =
      by_tag.PartitionPoint([tag](const TagRecords& each) { return each.tag < tag; }).element;
  return found != nullptr && found->tag == tag ? &found->records : nullptr;
}

bool ServiceEntry::HasTagBelow(std::string_view tag) const {
  if (!is_large()) {
    return std::ranges::any_of(by_tag, [tag](const TagRecords& known) {
      return known.tag.size() > tag.size() && known.tag.ends_with(tag) &&
             known.tag[known.tag.size() - tag.size() - 1] == '.';
    });
  }
  const std::string prefix = std::string(tag.rbegin(), tag.rend()) + '.';
  const std::string* const found =
      reversed_tags.PartitionPoint([&](const std::string& each) { return each < prefix; }).element;
  return found != nullptr && found->starts_with(prefix);
}

const Instance* ServiceEntry::FindInstance(const InstanceKey& key) const {
  const auto is_before = [&key](const auto& each) { return Compare(KeyOf(*each), key) < 0; };
  const Ref<const Instance>* const found = instances.PartitionPoint(is_before).element;
  return found != nullptr && Compare(KeyOf(**found), key) == 0 ? found->get() : nullptr;
}

std::optional<ServiceEntry::Steps> ServiceEntry::StepsSince(uint64_t version) const {
  const auto first =
      steps.PartitionPoint([version](const InstanceStep& step) { return step.from < version; });
  if (first.element == nullptr || first.element->from != version) return std::nullopt;
  return Steps{steps.From(first.position), steps.end()};
}

FewAddresses FewAddresses::Of(const ServiceEntry& entry) {
  const RecordSet& all = entry.all;
  const size_t size = all.everyone.size();
  FewAddresses few;
  if (size > few.v4.size() || all.a.passing_count() != size || all.a.weighted() ||
      all.aaaa.size() > 0 || all.names.size() > 0) {
    return few;
  }
  for (size_t i = 0; i < size; ++i) few.v4[i] = entry.ready->v4(i);
  few.count = static_cast<uint8_t>(size);
  return few;
}

}  // namespace pharos::registry
