#include "agent/local/leases/host_networks.h"

#include <algorithm>
#include <string_view>

#include "dns/xdp/policy.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {
namespace {

// The bridges of Kubernetes network plugins. Pods are routed, and publish no ports.
constexpr std::string_view kPodBridges[] = {"cni0", "cbr0", "kube-bridge", "weave"};

bool IsSlirp4netns(const IpAddress& address) { return address == IpAddress::V4({10, 0, 2, 100}); }

// A bridge with a card, a tunnel or a virtual machine also leads to other machines.
bool IsContainerBridge(const dns::Link& bridge, const std::vector<dns::Link>& links) {
  return bridge.kind == "bridge" && std::ranges::count(kPodBridges, bridge.name) == 0 &&
         std::ranges::all_of(links, [&bridge](const dns::Link& port) {
           return port.master_index != bridge.index || port.kind == "veth";
         });
}

// Whether Docker or Podman assigns it by default. Data centers use 172.16.0.0/12 too, so only the
// start of each of Docker's networks counts.
bool IsUsualContainerAddress(const IpAddress& address) {
  const Octets octets = address.octets();
  const bool is_docker = octets[0] == 172 && octets[1] >= 17 && octets[1] <= 31 && octets[2] == 0;
  const bool is_podman = octets[0] == 10 && (octets[1] == 88 || octets[1] == 89);

  return address.is_v4() && (is_docker || is_podman || IsSlirp4netns(address));
}

// Docker takes networks of /20 from 192.168.0.0/16 once it has used up the usual ones. The first is
// left out, because it is also the most common LAN.
bool IsInLaterDockerNetwork(const IpAddress& address) {
  const Octets octets = address.octets();
  return address.is_v4() && octets[0] == 192 && octets[1] == 168 && octets[2] != 0 &&
         octets[2] % 16 == 0;
}

}  // namespace

HostNetworks::HostNetworks(const Options& options, const InterfaceList& interfaces,
                           const std::vector<dns::Link>& links)
    : node_(options.node),
      uses_published_ports_(options.uses_container_addresses != true && !node_.IsLoopback()),
      is_configured_(options.uses_container_addresses.has_value()),
      container_id_(options.container_id.substr(0, rpc::kContainerIdDigits)) {
  const auto advertised = std::ranges::find(interfaces, node_, &InterfaceAddress::address);
  const bool is_behind_nat = advertised == interfaces.end();
  for (const InterfaceAddress& each : interfaces) {
    addresses_.push_back(each.address);
    const auto link = std::ranges::find(links, each.name, &dns::Link::name);
    if (link == links.end() || (!is_behind_nat && advertised->name == each.name)) continue;
    const bool is_usual = IsUsualContainerAddress(each.address);
    if (options.is_in_pod && !is_usual) continue;
    // The agent is in a container itself, and advertises its host.
    const bool is_agents_container =
        is_behind_nat && link->kind == "veth" && (is_usual || each.name.starts_with("eth"));
    const auto network = dns::PrefixOf(each.address, static_cast<size_t>(each.prefix_bits));
    if (!network || network->Contains(node_)) continue;
    if (is_agents_container || (!each.default_route && IsContainerBridge(*link, links)))
      container_networks_.push_back(*network);
  }
}

bool HostNetworks::IsLocal(const IpAddress& address) const {
  return address.IsLoopback() || address == node_ || std::ranges::count(addresses_, address) > 0;
}

bool HostNetworks::IsLocalContainer(const IpAddress& address) const {
  return std::ranges::any_of(container_networks_,
                             [&](const Cidr& network) { return network.Contains(address); });
}

rpc::HolderPlace HostNetworks::FindPlace(const IpAddress& own, const std::optional<IpAddress>& peer,
                                         bool has_node_address, bool has_container_id) const {
  using Kind = rpc::HolderPlace::Kind;
  if (own.IsLoopback() || own == node_) return {};
  const std::string text = own.ToString();
  const bool is_from_here = !peer || IsLocal(*peer) || IsLocalContainer(*peer);
  // The program runs on the host of the agent's container. Every host has the same bridge
  // addresses.
  if (uses_published_ports_ && !IsLocal(own) && has_node_address &&
      std::ranges::count(addresses_, node_) == 0 &&
      (is_from_here || !IsUsualContainerAddress(node_))) {
    return {.own = text, .host = "", .is_own_ambiguous = IsLocalContainer(own)};
  }
  // A proxy changes the source address too, so that alone is no sign of a bridge.
  const bool is_masqueraded = peer != own && IsUsualContainerAddress(own) &&
                              !std::ranges::equal(own.octets().first(2), node_.octets().first(2));
  if (uses_published_ports_ && (IsLocalContainer(own) || is_masqueraded) &&
      !(is_from_here && IsLocal(own))) {
    return {.kind = Kind::kBridge,
            .own = text,
            .host = is_from_here ? "" : peer->ToString(),
            .is_own_ambiguous =
                IsSlirp4netns(own) || (!is_from_here && (IsLocalContainer(own) || IsLocal(own)))};
  }
  if (IsLocal(own)) return {};
  // Only a test tells a container in another pool of addresses from one behind a proxy.
  if (uses_published_ports_ && !is_configured_ && !is_from_here && peer != own &&
      (has_container_id || IsInLaterDockerNetwork(own))) {
    return {.kind = Kind::kMachine, .own = text, .host = peer->ToString()};
  }
  return {.kind = Kind::kMachine, .own = text};
}

rpc::Registrar::Holder HostNetworks::Locate(const discovery::v1::HoldOpen& open,
                                            const std::optional<IpAddress>& peer) const {
  std::string container = open.container_id().substr(0, rpc::kContainerIdDigits);
  if (container == container_id_) container.clear();
  rpc::Registrar::Holder holder;
  if (const std::optional<IpAddress> own = rpc::HolderAddressOf(open)) {
    const auto is_node = [this](const std::string& text) {
      return IpAddress::Parse(text) == node_;
    };
    holder.place = FindPlace(*own, peer, std::ranges::any_of(open.machine_addresses(), is_node),
                             !container.empty());
  }
  holder.place.is_configured = is_configured_;
  holder.place.container = container;
  holder.place.is_fallback = open.fallback();
  if (peer && holder.place.host != "") holder.host = FindPlace(*peer, peer, false, false).guess();
  return holder;
}

}  // namespace pharos::agent
