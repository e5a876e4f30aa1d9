#include "registry/snapshot/name_list.h"

namespace pharos::registry {

PersistentList<CompactString>::Point NameList::LowerBound(std::string_view name) const {
  return names_.PartitionPoint([name](std::string_view each) { return each < name; });
}

size_t NameList::UpperBound(std::string_view name) const {
  return names_.PartitionPoint([name](std::string_view each) { return each <= name; }).position;
}

Positions NameList::WithPrefix(std::string_view prefix) const {
  const auto is_before_end = [prefix](std::string_view each) {
    return each.substr(0, prefix.size()) <= prefix;
  };
  return {LowerBound(prefix).position, names_.PartitionPoint(is_before_end).position};
}

void NameList::Add(std::string_view name) {
  const auto [position, found] = LowerBound(name);
  if (found == nullptr || found->view() != name) names_.Insert(position, name);
}

void NameList::Remove(std::string_view name) {
  const auto [position, found] = LowerBound(name);
  if (found != nullptr && found->view() == name) names_.Erase(position);
}

}  // namespace pharos::registry
