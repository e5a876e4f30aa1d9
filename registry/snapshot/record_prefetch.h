// Visits many records with few waits for memory. A record is a chain of four or five blocks, and in
// a large catalog each is a cache miss. So these ask for one link of many chains at a time.
#pragma once

#include <span>

#include "absl/functional/function_ref.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// For a reader of all that the nodes say of themselves.
void VisitNodes(std::span<const NodeEntry* const> nodes,
                absl::FunctionRef<void(const NodeEntry&)> visit);
// For a reader of the nodes' checks, and of the tags of their services.
void VisitChecksOf(std::span<const NodeEntry* const> nodes,
                   absl::FunctionRef<void(const NodeEntry&)> visit);
// For a reader of the instances' services, nodes and checks.
void VisitInstances(const Snapshot& snapshot, std::span<const Instance* const> instances,
                    absl::FunctionRef<void(const Instance&, const NodeEntry&)> visit);
// Before the names and tags of a few services' instances are read. It skips large services.
void PrefetchTags(std::span<const ServiceEntry* const> services);

}  // namespace pharos::registry
