// Asks the kernel about links, addresses, routes, policies and neighbors, and hears of their
// changes. One thread.
#pragma once

#include <functional>
#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "dns/xdp/link.h"
#include "dns/xdp/policy.h"
#include "net/netlink_socket.h"

struct nl_msg;
struct nlmsghdr;

namespace pharos::dns {

struct NetworkChanges {
  bool links = false;               // Or their addresses.
  bool routes = false;              // Or anything else that may change the result of a lookup.
  bool policies = false;            // Routing rules or IPsec policies.
  bool firewall = false;            // Rules or sets of nftables.
  bool filters = false;             // Or queueing disciplines of tc.
  std::vector<Neighbor> neighbors;  // Those that were reported with a usable MAC address.
};

class Netlink {
 public:
  using Reader = std::function<void(nlmsghdr*)>;

  static absl::StatusOr<std::unique_ptr<Netlink>> Open();

  // NotFound if there is no such interface. Only the first has the queues and IPv4 defaults.
  absl::StatusOr<Link> GetLink(const std::string& name);
  absl::StatusOr<Link> GetLink(int index);
  absl::StatusOr<std::vector<Link>> ListLinks();
  // Whether the other end has an XDP program in its driver. False if that cannot be found out.
  bool PeerHasXdp(const Link& veth);
  // Without loopback, link-local and tentative ones.
  absl::StatusOr<std::vector<LinkAddress>> ListAddresses();
  absl::StatusOr<std::vector<KernelPolicy>> ListPolicies();
  // The route of a UDP datagram, with the routing rules applied. Null unless it is a Route.
  std::optional<Route> FindRoute(const SocketAddress& from, const IpAddress& to);
  // Null while its MAC address is not known.
  std::optional<Neighbor> FindNeighbor(int link_index, const IpAddress& ip);
  // Makes the kernel verify a stale neighbor, as it does when it sends a packet there itself.
  absl::Status UseNeighbor(const Neighbor& neighbor);

  // The tc filters at the ingress and the egress: a BPF program's name, or else the filter's kind.
  absl::StatusOr<std::vector<std::string>> ListFilters(int link_index);

  // Adds nftables and tc to what is watched. Before ChangesDescriptors and AskFirewall.
  absl::Status WatchFiltering();
  // Sends a request to nftables. Unimplemented if the kernel has no netlink for netfilter.
  absl::Status AskFirewall(nl_msg* request, const Reader& read);
  // One of them is readable when TakeChanges has something to return.
  std::vector<int> ChangesDescriptors() const;
  NetworkChanges TakeChanges();

 private:
  struct Channel {
    net::NetlinkSocket requests, changes;
  };

  static absl::StatusOr<Channel> OpenChannel(int protocol, std::initializer_list<int> groups);
  Netlink(Channel routing, absl::StatusOr<Channel> ipsec)
      : routing_(std::move(routing)), ipsec_(std::move(ipsec)) {}
  absl::StatusOr<Link> AskForLink(nl_msg* request);
  absl::Status Ask(nl_msg* request, const Reader& read);

  Channel routing_;
  absl::StatusOr<Channel> ipsec_;  // Unimplemented if the kernel has no IPsec.
  absl::StatusOr<Channel> firewall_;
};

}  // namespace pharos::dns
