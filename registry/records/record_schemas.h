// What filter expressions may name in nodes, services and instances: their fields as the HTTP API
// shows them.
#pragma once

#include <string_view>

#include "base/filter/schema.h"
#include "registry/records/types.h"

namespace pharos::registry {

extern const RecordSchema<Node> kNodeSchema;
extern const RecordSchema<Service> kServiceSchema;
// `Node` and `Service`, as in /v1/health/service.
extern const RecordSchema<Instance> kInstanceSchema;

// Records inside a service.
extern const RecordSchema<TaggedAddress> kTaggedAddressSchema;
extern const RecordSchema<Service> kWeightsSchema, kProxySchema, kConnectSchema;

// The value of `PeerName`. Cluster peering is not supported.
template <typename Record>
std::string_view NoPeer(const Record&) {
  return {};
}

}  // namespace pharos::registry
