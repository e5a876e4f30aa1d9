// The instances that Lookup and Watch give for a steered name.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "rpc/calls/instances.h"
#include "rpc/calls/response_builder.h"
#include "rpc/calls/steered_service.h"

namespace pharos::rpc {

// An instance as it is sent. Borrows from a snapshot.
struct ListedInstance {
  std::string_view id() const {
    return qualified_id.empty() ? std::string_view(instance->service->id) : qualified_id;
  }
  // Of all that is sent, but for health. Never 0.
  uint64_t Hash() const;

  const registry::Instance* instance;
  uint16_t weight = 0;
  bool translate = false;
  // `ID@DATACENTER` if an instance of another datacenter has the same node name and ID, as clients
  // keep instances by these two. Otherwise empty.
  std::string qualified_id = {};
};

// False for a selector that asks about membership: one with a filter, or for all instances.
bool IsSteered(const InstanceQuery& query, const registry::Snapshot& snapshot);

// For a query that is steered. Borrows from it and from the catalogs.
SteeredService FindSteered(const InstanceQuery& query, ReadAccess& caller, const Catalogs& catalogs,
                           SteeringInputs& inputs);

// By node name and ID in lower case.
std::vector<ListedInstance> ListInstances(const InstanceQuery& query, const SteeredService& service,
                                          const Catalogs& catalogs);

// An index does not identify a set that is made from several services and datacenters. So each such
// set has an epoch of its own, which is derived from `view_epoch` and its content.
struct SetPosition {
  uint64_t index = 0, epoch = 0;

  friend bool operator==(const SetPosition&, const SetPosition&) = default;
};
SetPosition PositionOfSteered(const SteeredService& service, std::span<const ListedInstance> listed,
                              const registry::Snapshot& snapshot, uint64_t view_epoch);

void AddListed(ResponseBuilder::Use use, std::span<const ListedInstance> listed,
               ResponseBuilder& builder);

}  // namespace pharos::rpc
