// A set of names in the order of their bytes. Copies share structure
// (base/containers/persistent_list.h).
#pragma once

#include <cstddef>
#include <string_view>

#include "base/containers/persistent_list.h"
#include "base/containers/positions.h"
#include "registry/records/compact_string.h"

namespace pharos::registry {

// Changed and copied on the writer's thread; read on any.
class NameList {
 public:
  using Range = PersistentList<CompactString>::Range;

  size_t size() const { return names_.size(); }
  std::string_view operator[](size_t position) const { return names_[position]; }
  Range In(Positions positions) const {
    return {names_.From(positions.begin), names_.From(positions.end)};
  }
  Positions WithPrefix(std::string_view prefix) const;
  // The position of the first name that sorts after this one.
  size_t UpperBound(std::string_view name) const;

  // Both do nothing if the list is already so.
  void Add(std::string_view name);
  void Remove(std::string_view name);

 private:
  PersistentList<CompactString>::Point LowerBound(std::string_view name) const;

  PersistentList<CompactString> names_;
};

}  // namespace pharos::registry
