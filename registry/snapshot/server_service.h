// The service that servers register. While the catalog has copies of another cluster's servers,
// those alone have the name `consul`, so that programs which find their servers by that name stay
// with their cluster. This cluster's servers then have another name, and keep their service ID.
#pragma once

#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

// The ID of a server's instance, and usually its name.
inline constexpr const char* kServerService = "consul";
inline constexpr const char* kServerServiceAside = "pharos-server";
// The ID that `pharos import` gives to the copy of such an instance.
inline constexpr const char* kCopiedServerId = "imported-consul";
// A key in the metadata of servers that give way to copies. Consul's servers do not.
inline constexpr const char* kYieldsNameMeta = "yields_name";

// The name that this cluster's servers must have.
inline const char* ServerServiceName(const Snapshot& snapshot) {
  if (const ServiceEntry* const entry = snapshot.FindService(kServerService)) {
    for (const auto& instance : entry->instances) {
      if (instance->service->id == kCopiedServerId) return kServerServiceAside;
    }
  }
  return kServerService;
}

}  // namespace pharos::registry
