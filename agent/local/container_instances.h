// Chooses the default address and ID of each instance that a program in a container holds, and
// corrects the address (docs/decisions/0060-the-address-of-a-program.md). On the control loop.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "agent/local/leases.h"
#include "agent/local/placement.h"
#include "agent/local/port_tester.h"

namespace pharos::agent {

class ContainerInstances {
 public:
  explicit ContainerInstances(LocalAgent& agent)
      : agent_(agent), leases_(agent.leases()), tester_(agent.loop()) {}

  // These set the defaults in a request, and replace the holder's IDs by the agent's. They leave
  // the requests of other holders alone.
  Placements ApplyDefaults(discovery::v1::HoldOpen& open,
                           const rpc::Registrar::Holder& holder) const;
  Placements ApplyDefaults(discovery::v1::HoldRequest& request,
                           rpc::Registrar::Session session) const;
  // Call it once Leases has the request.
  void TestPorts(const Placements& placements);

 private:
  using Lease = Leases::Lease;
  using InstanceSpec = discovery::v1::InstanceSpec;

  // `lease` is null for a new one. `reserved` has IDs that it must not get, in lower case.
  // `had_own`: the holder says that an agent gave it its container's address.
  Placement Place(InstanceSpec& instance, const Lease* lease, const rpc::Registrar::Holder& holder,
                  const std::set<std::string>& reserved, bool had_own) const;
  // The best first.
  std::vector<std::string> DefaultIds(const InstanceSpec& instance,
                                      const Placement& placement) const;
  // Sets the address, from what is known about the instance's ID.
  void ChooseAddress(InstanceSpec& instance, const Lease* lease, bool had_own,
                     Placement& placement) const;
  // Whether the instance can have its ID without taking another's place or maintenance.
  bool Fits(const InstanceSpec& instance, const Lease* lease, const rpc::Registrar::Holder& holder,
            const Placement& placement) const;
  // A connected lease of that container whose address is not final. Null if there is none.
  const Lease* FindUntested(const std::string& key, const Placement& container) const;
  void OnAnswer(const std::string& key, const Placement& container, PortTest::Side side);
  // Gives a lease's instance an ID with its container's address, if one is free.
  void Separate(const Lease& lease, InstanceSpec instance, const Placement& placement);

  LocalAgent& agent_;
  Leases& leases_;
  PortTester tester_;
};

}  // namespace pharos::agent
