// Decides at which address other machines reach a program that registers by gRPC
// (docs/decisions/0060-the-address-of-a-program.md). No I/O.
#pragma once

#include <optional>
#include <vector>

#include "base/cidr.h"
#include "config/interface_list.h"
#include "dns/xdp/link.h"
#include "rpc/holder_address.h"

namespace pharos::agent {

// Whether Docker or Podman assigns it by default. Data centers use 172.16.0.0/12 too, so only the
// start of each of Docker's networks counts.
bool IsUsualContainerAddress(const IpAddress& address);

class HostNetworks {
 public:
  struct Options {
    IpAddress node;  // The address that the agent advertises.
    bool uses_container_addresses = false;
    bool is_in_pod = false;  // The agent is.
  };

  HostNetworks(const Options& options, const InterfaceList& interfaces,
               const std::vector<dns::Link>& links);

  // See rpc::Registrar::Locate.
  rpc::HolderPlace Locate(const IpAddress& own, const std::optional<IpAddress>& peer,
                          const std::vector<IpAddress>& machine = {}) const;

 private:
  bool IsLocal(const IpAddress& address) const;
  bool IsLocalContainer(const IpAddress& address) const;

  IpAddress node_;
  bool uses_published_ports_;
  std::vector<IpAddress> addresses_;
  std::vector<Cidr> container_networks_;  // Those that end at this host.
};

}  // namespace pharos::agent
