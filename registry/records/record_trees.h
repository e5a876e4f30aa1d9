// The records of a large set of instances, as trees (registry/records/selection_tree.h). They
// depend only on the instances and not on the order of changes, so all agents have the same ones.
#pragma once

#include <span>

#include "registry/records/selection_tree.h"
#include "registry/records/service_entry.h"
#include "registry/records/types.h"

namespace pharos::registry {

// O(n log n). The instances are sorted by InstanceKey, and borrowed.
RecordSet MakeRecordTrees(std::span<const Instance* const> instances);

// Derives new records from earlier ones, at O(log n) for each instance. It shares blocks with them,
// so it runs on the thread that made them.
class RecordTreesEditor {
 public:
  // `before` is empty or consists of trees.
  explicit RecordTreesEditor(const RecordSet& before);

  bool Contains(const Instance& instance) const;
  // Removes `before` and adds `after`. Either may be null.
  void Replace(const Instance* before, const Instance* after);
  RecordSet Finish() &&;

 private:
  void Change(const Instance& instance, bool add);

  SelectionTree everyone_, a_, aaaa_, any_, srv_, names_;
  bool any_is_a_;  // ANY sees the same address as A for every instance; any_ is then unused.
};

}  // namespace pharos::registry
