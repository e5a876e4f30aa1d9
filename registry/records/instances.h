// Lists of instances, and their order.
#pragma once

#include <cstddef>
#include <vector>

#include "base/containers/persistent_list.h"
#include "base/containers/ref.h"
#include "registry/records/types.h"

namespace pharos::registry {

// A service with more instances than this is large. Its records are trees that are updated
// incrementally. Those of a smaller one are compact arrays, which are rebuilt at each change.
inline constexpr size_t kSmallServiceMax = 64;

// How a service's instances are sorted: by node name, then by service id, both without regard to
// case.
struct InstanceKey {
  const Node* node;
  const Service* service;
};
// Below 0 where a comes before b, 0 where they are the same instance.
int Compare(const InstanceKey& a, const InstanceKey& b);
inline InstanceKey KeyOf(const Instance& instance) {
  return {instance.node.get(), instance.service.get()};
}

// Made and copied on the writer's thread; read on any.
using InstanceSequence = PersistentList<Ref<const Instance>>;

// Instances by position, as the catalog keeps them or as somebody chose them. Borrows them.
class InstanceList {
 public:
  explicit InstanceList(const InstanceSequence& sequence) : sequence_(&sequence) {}
  explicit InstanceList(const std::vector<const Instance*>& chosen) : chosen_(&chosen) {}

  // Not for the list of a large service, whose selections point to their instances.
  const Instance& operator[](size_t position) const {
    return sequence_ != nullptr ? *sequence_->InShortList(position) : *(*chosen_)[position];
  }
  size_t size() const { return sequence_ != nullptr ? sequence_->size() : chosen_->size(); }

 private:
  const InstanceSequence* sequence_ = nullptr;
  const std::vector<const Instance*>* chosen_ = nullptr;
};

}  // namespace pharos::registry
