// For tests: random changes of one service, with every shape that its records depend on.
#pragma once

#include <cstdint>
#include <string>

#include "absl/strings/str_format.h"
#include "base/random.h"
#include "proto/catalog.pb.h"

namespace pharos::registry {

// Registers one of `size` instances anew, or removes it in `removals` of 100 cases. Instances share
// nodes, addresses and ports, and differ in health, weight, locality and tags: `all`, one of `t0`
// to `t2`, and `pod-N.own`. They have the checks `up-N` and `disk-N`.
inline catalog::v1::Command RandomChange(const std::string& name, uint32_t size, uint32_t removals,
                                         Random& random, bool host_names = false) {
  const uint32_t number = random.Below(size);
  const uint32_t node = number % 5 == 0 ? 0 : number / 2;
  const std::string id = absl::StrFormat("%s-%d", name, number);
  catalog::v1::Command command;
  if (random.Below(100) < removals) {
    command.mutable_deregister()->set_node(absl::StrFormat("node-%d", node));
    command.mutable_deregister()->set_service_id(id);
    return command;
  }
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(absl::StrFormat("node-%d", node));
  change.mutable_node()->set_address(absl::StrFormat("10.1.%d.%d", node / 250, node % 250));
  change.mutable_node()->mutable_locality()->set_region(node % 2 == 0 ? "north" : "south");
  change.mutable_node()->mutable_locality()->set_zone(
      absl::StrFormat("z%d", random.Below(40) == 0 ? 9 : node % 3));
  catalog::v1::Service& service = *change.add_services();
  service.set_id(id);
  service.set_name(name);
  service.set_port(80 + random.Below(3));
  const uint32_t shape = random.Below(12);
  if (shape < 2) service.set_address("10.2.0.1");
  if (shape == 2) service.set_address(absl::StrFormat("fd00::%x", 1 + number / 3));
  if (shape == 3 && host_names) service.set_address(absl::StrFormat("host-%d.example", number / 3));
  if (shape == 4) (*service.mutable_tagged_addresses())["lan_ipv6"].set_address("fd00::1");
  if (shape > 7) service.set_address(absl::StrFormat("10.3.%d.%d", number / 250, number % 250));
  service.mutable_weights()->set_passing(1 + random.Below(3));
  service.mutable_weights()->set_warning(random.Below(2));
  service.add_tags(number % 7 == 0 ? "ALL" : "all");
  service.add_tags(absl::StrFormat("t%d", random.Below(3)));
  service.add_tags(absl::StrFormat("pod-%d.own", number));
  for (const char* kind : {"up", "disk"}) {
    catalog::v1::HealthCheck& check = *change.add_checks();
    check.set_id(absl::StrFormat("%s-%d", kind, number));
    check.set_service_id(id);
    const uint32_t state = random.Below(8);
    check.set_status(state == 0   ? catalog::v1::HEALTH_STATUS_CRITICAL
                     : state == 1 ? catalog::v1::HEALTH_STATUS_WARNING
                                  : catalog::v1::HEALTH_STATUS_PASSING);
  }
  return command;
}

}  // namespace pharos::registry
