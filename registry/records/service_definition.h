// A service as a user defines it: in a configuration file, at an agent, or in the catalog.
#pragma once

#include <string>
#include <vector>

#include "base/text/text_pairs.h"
#include "registry/records/check_definition.h"
#include "registry/records/types.h"

namespace pharos::registry {

struct TaggedAddressDefinition {
  std::string tag, address;
  int port = 0;
};

struct ServiceDefinition {
  std::string id;  // Never empty: the name unless given.
  std::string name;
  std::vector<std::string> tags;
  std::string address;
  int port = 0;  // 0 to 65535; with named ports, the default one.
  std::vector<NamedPort> ports;
  TextPairs meta;
  std::vector<TaggedAddressDefinition> tagged_addresses;
  bool enable_tag_override = false;
  int weight_passing = 1, weight_warning = 1;
  std::string kind, socket_path, token;
  std::string proxy_destination;  // Of kind connect-proxy: the service it stands for.
  std::string
      proxy;  // `Proxy` as clients read it back (http/json/mesh_body.h); empty without a kind.
  bool connect_native = false;
  Locality locality;
  std::vector<CheckDefinition> checks;
  // `connect.sidecar_service`: the proxy to be registered with this service (config/sidecar.h), one
  // at most. Its port is 0 unless given.
  std::vector<ServiceDefinition> sidecar;
  bool is_sidecar = false;  // Whether this is such a proxy, which goes with its service.
};

// Calls visit(name in JSON, name in files, member) for the fields that all three forms have.
// Weights, ports, proxy and connect have rules of their own in each.
template <typename Service, typename Visit>
void VisitServiceFields(Service& service, Visit visit) {
  visit("ID", "id", service.id);
  visit("Tags", "tags", service.tags);
  visit("Address", "address", service.address);
  visit("Port", "port", service.port);
  visit("Meta", "meta", service.meta);
  visit("TaggedAddresses", "tagged_addresses", service.tagged_addresses);
  visit("EnableTagOverride", "enable_tag_override", service.enable_tag_override);
  visit("Kind", "kind", service.kind);
  visit("SocketPath", "socket_path", service.socket_path);
  visit("Locality", "locality", service.locality);
}

// Gives the checks of a service their service, and Consul's default IDs and names.
inline void NameServiceChecks(ServiceDefinition& service) {
  for (size_t i = 0; i < service.checks.size(); ++i) {
    CheckDefinition& check = service.checks[i];
    check.service_id = service.id;
    const std::string number = service.checks.size() > 1 ? ":" + std::to_string(i + 1) : "";
    if (check.id.empty()) check.id = "service:" + service.id + number;
    if (check.name.empty()) check.name = "Service '" + service.name + "' check";
  }
}

}  // namespace pharos::registry
