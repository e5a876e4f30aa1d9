// Instances of the catalog as clients of gRPC get them.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "http/api/read_options.h"
#include "http/filter/read_filter.h"
#include "http/filter/record_schemas.h"
#include "proto/discovery.pb.h"
#include "registry/snapshot/snapshot.h"
#include "rpc/calls/catalogs.h"
#include "rpc/calls/service_name.h"

namespace pharos::rpc {

// A selector, checked and ready to be asked of snapshots. Immutable.
struct InstanceQuery {
  std::string lower_service;
  std::string datacenter;          // Lower case; empty for the agent's own.
  bool translate = false;          // Instances are named by their WAN addresses.
  bool translates_remote = false;  // The same, for targets in other datacenters.
  http::ReadScope scope;
  registry::Include include = registry::Include::kHealthy;
  // Valid. It is compiled for each use, because compiled patterns can grow to megabytes.
  std::string filter;
  std::string key;  // The same for queries that always have the same answer.

  Subject subject() const { return {datacenter, registry::Topic::Service(lower_service)}; }
};

// InvalidArgument for what Validate finds and for a filter that is none.
absl::StatusOr<InstanceQuery> MakeInstanceQuery(const discovery::v1::Selector& selector,
                                                const NameScope& scope);

// Those that fit, by node name and id in lower case. Borrows from the snapshot.
std::vector<const registry::Instance*> FindInstances(const InstanceQuery& query,
                                                     const registry::Snapshot& snapshot);

// The instance's address, else its node's. With `translate`, the one that DNS gives, which is the
// WAN address in a catalog of another datacenter.
std::string AddressOf(const registry::Instance& instance, bool translate);
void FillInstance(const registry::Instance& instance, bool translate,
                  discovery::v1::Instance& message);
// Of all that FillInstance writes, but for health. Never 0.
uint64_t HashOfInstance(const registry::Instance& instance);
discovery::v1::Health ToMessage(registry::Health health);
registry::Health FromMessage(discovery::v1::Health health);

void FillSummary(const registry::ServiceEntry& service, discovery::v1::ServiceSummary& message);

}  // namespace pharos::rpc
