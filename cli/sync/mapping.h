// Which catalog instances a Kubernetes Service has, by consul-k8s's rules. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "cli/sync/object_store.h"

namespace pharos::agent::k8s {

// The metadata that marks the sync's node and instances.
inline constexpr char kSourceKey[] = "external-source", kSourceValue[] = "kubernetes";

enum class NodeAddress : uint8_t { kExternalFirst, kExternalOnly, kInternalOnly };

struct MappingOptions {
  bool syncs_by_default = true, syncs_cluster_ip_services = true, adds_namespace = true;
  bool syncs_balancer_endpoints = false, uses_ingress = false, uses_ingress_balancer = false;
  std::set<std::string> allowed = {"*"}, denied = {"kube-system", "kube-public"};
  std::string prefix, tag = "k8s";
  NodeAddress node_address = NodeAddress::kExternalFirst;

  // Whether a namespace, or that of a Service's key, is synced.
  bool Allows(const std::string& key) const;
  // Differs if any option does, and is the same in every version.
  std::string Fingerprint() const;
};

enum class Readiness : uint8_t { kNoCheck, kPassing, kCritical, kOther };

struct Instance {
  std::string address;
  int port = 0;
  std::vector<Port> named_ports;  // The default is first.
  std::map<std::string, std::string> meta;
  Readiness readiness = Readiness::kNoCheck;
};

struct Registration {
  // What all instances share. No key is both here and in an instance's `meta`.
  std::string name;
  std::vector<std::string> tags;
  std::map<std::string, std::string> meta;
  int weight = 1;

  std::map<std::string, Instance> instances;  // By ID: `NAMESPACE.NAME.HASH`.
  std::string warning;                        // The last setting that was ignored, and why.
  std::string refusal;                        // Why it must not have instances.
};

// No instances if the Service is absent or not synced. An error if its instances are unknown, so
// that the registered ones must stay.
absl::StatusOr<Registration> MapService(const ObjectStore& store, const std::string& key,
                                        const MappingOptions& options);

// The key of an instance's Service. Empty for the IDs of consul-k8s.
std::string ServiceKeyOf(const std::string& id);

}  // namespace pharos::agent::k8s
