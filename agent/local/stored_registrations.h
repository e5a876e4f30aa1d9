// Keeps the files in the data directory equal to what was registered through the API, and reads
// them back at a start. A service is stored as it was requested, with its checks. A check gets a
// file of its own when it no longer matches that request.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "agent/local/state/state.h"
#include "agent/local/state/store.h"
#include "registry/records/node_entry.h"

namespace pharos::agent {

std::vector<ServiceDefinition> LoadStoredServices(const Store& store, bool scripts_enabled);

// The stored checks that are to be added to `state`, which has all services already. A damaged file
// yields a critical check, so that no instance returns to DNS unchecked. `in_catalog` is this node,
// or null.
std::vector<CheckDefinition> LoadStoredChecks(Store& store, const LocalState& state,
                                              const registry::NodeEntry* in_catalog,
                                              bool scripts_enabled);

// Stores `service` as requested in `body`. Its earlier checks stay, except those in `replaced`.
void StoreService(Store& store, const LocalState& state, const ServiceDefinition& service,
                  std::string_view body, const std::vector<std::string>& replaced);

// Removes the check from the file of its service.
void StoreServiceWithout(Store& store, const LocalState& state, const LocalCheck& check);

}  // namespace pharos::agent
