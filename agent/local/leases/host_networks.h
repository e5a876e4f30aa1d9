// Decides at which address other machines reach a program that registers by gRPC
// (docs/decisions/0060-the-address-of-a-program.md). No I/O.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/sockets/cidr.h"
#include "config/addresses/interface_list.h"
#include "dns/xdp/link.h"
#include "rpc/requests/registrar.h"

namespace pharos::agent {

class HostNetworks {
 public:
  struct Options {
    IpAddress node;  // The address that the agent advertises.
    std::optional<bool> uses_container_addresses = {};
    bool is_in_pod = false;         // The agent is.
    std::string container_id = {};  // The agent's.
  };

  HostNetworks(const Options& options, const InterfaceList& interfaces,
               const std::vector<dns::Link>& links);

  // See rpc::Registrar::Locate.
  rpc::Registrar::Holder Locate(const discovery::v1::HoldOpen& open,
                                const std::optional<IpAddress>& peer) const;

 private:
  rpc::HolderPlace FindPlace(const IpAddress& own, const std::optional<IpAddress>& peer,
                             bool has_node_address, bool has_container_id) const;
  bool IsLocal(const IpAddress& address) const;
  bool IsLocalContainer(const IpAddress& address) const;

  IpAddress node_;
  bool uses_published_ports_, is_configured_;
  std::string container_id_;
  std::vector<IpAddress> addresses_;
  std::vector<Cidr> container_networks_;  // Those that end at this host.
};

}  // namespace pharos::agent
