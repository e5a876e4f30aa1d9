// A name that a resolver or a splitter steers (registry/steering/steering.h), as a gRPC caller sees
// it.
#pragma once

#include <cstdint>
#include <set>
#include <span>
#include <string>

#include "absl/functional/function_ref.h"
#include "absl/status/status.h"
#include "registry/steering/steered_instances.h"
#include "rpc/calls/access.h"
#include "rpc/calls/catalogs.h"

namespace pharos::rpc {

// What a result was made from. Empty if no entry has steered it.
struct SteeringInputs {
  std::set<Subject> subjects;
  // Those that have not been fetched. The result counts them as unreachable, so it may be used only
  // after fetching them has failed.
  std::set<Subject> missing;
};

// Borrows from the catalogs and from the name.
struct SteeredService : registry::SteeredInstances {
  // Whether any target has instances, whatever their health.
  bool has_instances() const { return steering.FindHeaviestWithInstances().has_value(); }

  // Unavailable if no target answers, but one that might cannot be reached.
  absl::Status status;
};

// `datacenter` is that of the name; empty means the agent's own. Adds what it reads to `inputs`.
// With `has_tag`, only redirects are followed.
struct SteeredName {
  const std::string& datacenter;
  const std::string& service;
  bool has_tag = false;
  registry::Include include = registry::Include::kHealthy;
};
SteeredService FindSteered(const SteeredName& name,
                           absl::FunctionRef<bool(const registry::Instance&)> accepts,
                           ReadAccess& caller, const Catalogs& catalogs, SteeringInputs& inputs);

bool IsSteered(const registry::Snapshot& snapshot, const std::string& lower_service);

}  // namespace pharos::rpc
