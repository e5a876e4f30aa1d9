// A node with all that is registered on it. Finding or changing a record costs O(log n), and copies
// share their lists. IDs are compared without regard to case.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/containers/persistent_list.h"
#include "base/containers/ref.h"
#include "registry/records/records.h"
#include "registry/records/types.h"

namespace pharos::registry {

struct NodeEntry : RefCounted {
  using Checks = PersistentList<const HealthCheck*>::Range;

  Ref<const Node> node;
  uint64_t modify_index = 0;                             // Of the last change of anything in it.
  PersistentList<Ref<const Service>> services;           // By id.
  PersistentList<Ref<const HealthCheck>> checks;         // By id.
  PersistentList<const HealthCheck*> checks_by_service;  // The same by service id, then by id.

  // Null if there is none.
  const Ref<const Service>* FindService(std::string_view id) const;
  const Ref<const HealthCheck>* FindCheck(std::string_view id) const;
  // The checks of one service, by id. An empty ID gives the node's own checks.
  Checks ChecksOf(std::string_view service_id) const;

  // Each adds the record, or replaces the one with its ID.
  void SetService(Ref<const Service> service);
  void SetCheck(Ref<const HealthCheck> check);
  // Removes the service's checks too.
  void RemoveService(std::string_view id);
  void RemoveCheck(std::string_view id);
};

// Calls visit(const Record* before, const Record* after) for each service or check that differs
// between two versions of a list. A null pointer means that it does not exist there.
template <typename Record, typename Visit>
void ForEachChanged(const PersistentList<Ref<const Record>>& before,
                    const PersistentList<Ref<const Record>>& after, Visit visit) {
  using Element = Ref<const Record>;
  PersistentList<Element>::Diff(
      before, after,
      [](const Element& a, const Element& b) { return CompareIgnoringCase(a->id, b->id); },
      [&visit](const Element* was, const Element* is) {
        visit(was == nullptr ? nullptr : was->get(), is == nullptr ? nullptr : is->get());
      });
}

}  // namespace pharos::registry
