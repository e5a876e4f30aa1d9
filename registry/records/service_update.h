// From one version of a service to the next. The writer's thread.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "registry/records/instance_changes.h"
#include "registry/records/selection.h"
#include "registry/records/service_entry.h"

namespace pharos::registry {

// Returns null if no instance is left. `before` may be null. `changes` are sorted by key, each key
// once. In a large service, each costs O(log n) for the service and for each of its tags.
std::unique_ptr<ServiceEntry> UpdateService(const std::string& name, const ServiceEntry* before,
                                            std::span<const InstanceChange> changes,
                                            SelectionPool& pool);

}  // namespace pharos::registry
