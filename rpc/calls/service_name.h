// Service names as people type them in an xDS target or a health check: `orders`, `v1.orders`,
// `orders:8080`, and the names of DNS, such as `v1.orders.service.dc2.consul`.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "rpc/calls/access.h"
#include "rpc/calls/catalogs.h"
#include "rpc/calls/steered_service.h"

namespace pharos::rpc {

// What of the configuration gives names their meaning.
struct NameScope {
  std::string datacenter;            // The agent's own, in lower case.
  std::vector<std::string> domains;  // Lower case, with the final dot.
  bool translate = false;            // `translate_wan_addrs`
};

// All in lower case.
struct ServiceName {
  struct Reading {
    std::string service;
    std::string tag = {};  // Empty: any.
  };
  // In order of preference: `a.b` is the tag `a` of the service `b`, or else the service `a.b`.
  std::vector<Reading> readings;
  std::string datacenter = {};  // Empty: the agent's own.
  std::string port_name = {};   // Empty: the default port.
  uint16_t port = 0;            // From `NAME:PORT`, for instances that have none.
  bool is_dns_name = false;

  // One for each reading.
  std::vector<Subject> Subjects() const;
  // 0 if the instance has none.
  uint16_t PortOf(const registry::Instance& instance) const;
};

// nullopt for what cannot name a service: the wildcard, a URL, or more than 512 bytes.
std::optional<ServiceName> ParseServiceName(std::string_view name, const NameScope& scope);

// The healthy instances that a name selects for a caller. A name that is not steered has one
// target. Borrows from the name and the catalogs.
//
// It is the first reading that selects an instance, whatever its health. Errors as Catalogs::Find
// and SteeredService::status; NotFound if there is no instance; PermissionDenied, which is for the
// log only, if the caller may see none. `inputs` is added to in any case.
absl::StatusOr<SteeredService> FindNamed(const ServiceName& name, ReadAccess& caller,
                                         const Catalogs& catalogs, SteeringInputs& inputs);

}  // namespace pharos::rpc
