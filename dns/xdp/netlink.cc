#include "dns/xdp/netlink.h"

#include <linux/ethtool.h>
#include <linux/fib_rules.h>
#include <linux/if.h>
#include <linux/if_arp.h>
#include <linux/ipv6.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/pkt_cls.h>
#include <linux/pkt_sched.h>
#include <linux/rtnetlink.h>
#include <linux/sockios.h>
#include <linux/xfrm.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "dns/xdp/netlink_message.h"

namespace pharos::dns {
namespace {

constexpr int kChangesPerCall = 1024;
constexpr uint16_t kUsableNeighborStates =
    NUD_PERMANENT | NUD_NOARP | NUD_REACHABLE | NUD_STALE | NUD_DELAY | NUD_PROBE;
constexpr int kRuleSourcePortMask = 28;  // FRA_SPORT_MASK of Linux 6.15.

void PutAddress(const NetlinkMessage& message, int type, const IpAddress& ip) {
  PutAttribute(message, type, ip.octets().data(), ip.octets().size());
}

uint8_t FamilyOf(const IpAddress& ip) { return ip.is_v4() ? AF_INET : AF_INET6; }

template <size_t kSize>
std::array<uint8_t, kSize> ArrayOf(Octets bytes) {
  std::array<uint8_t, kSize> array{};
  if (bytes.size() == kSize) std::ranges::copy(bytes, array.begin());
  return array;
}

std::optional<IpAddress> AddressOf(Octets bytes) {
  if (bytes.size() == 4) return IpAddress::V4(ArrayOf<4>(bytes));
  if (bytes.size() == 16) return IpAddress::V6(ArrayOf<16>(bytes));
  return std::nullopt;
}

Link ReadLink(const NetlinkReply<ifinfomsg>& reply) {
  const nlattr* const info = reply.Find(IFLA_LINKINFO);
  const nlattr* const ipv6 =
      FindNested(FindNested(reply.Find(IFLA_AF_SPEC), AF_INET6), IFLA_INET6_CONF);
  const nlattr* const peer_namespace = reply.Find(IFLA_LINK_NETNSID);
  const Octets xdp_mode = BytesOf(FindNested(reply.Find(IFLA_XDP), IFLA_XDP_ATTACHED));
  return {.index = reply.header.ifi_index,
          .name = TextOf(reply.Find(IFLA_IFNAME)),
          .kind = TextOf(FindNested(info, IFLA_INFO_KIND)),
          .master_kind = TextOf(FindNested(info, IFLA_INFO_SLAVE_KIND)),
          .qdisc = TextOf(reply.Find(IFLA_QDISC)),
          .has_master = NumberOf(reply.Find(IFLA_MASTER)) != 0,
          .master_index = static_cast<int>(NumberOf(reply.Find(IFLA_MASTER))),
          .peer_index = static_cast<int>(NumberOf(reply.Find(IFLA_LINK))),
          .peer_namespace =
              peer_namespace == nullptr ? std::nullopt : std::optional(NumberOf(peer_namespace)),
          .is_ethernet = reply.header.ifi_type == ARPHRD_ETHER,
          .is_loopback = (reply.header.ifi_flags & IFF_LOOPBACK) != 0,
          .is_up = (reply.header.ifi_flags & IFF_UP) != 0,
          .has_carrier = (reply.header.ifi_flags & IFF_LOWER_UP) != 0,
          .mtu = NumberOf(reply.Find(IFLA_MTU)),
          .ipv6 = {.mtu = ValueOf<uint32_t>(ipv6, DEVCONF_MTU6),
                   .hop_limit = static_cast<uint8_t>(ValueOf<uint32_t>(ipv6, DEVCONF_HOPLIMIT))},
          .mac = ArrayOf<6>(BytesOf(reply.Find(IFLA_ADDRESS))),
          .xdp_program = NumberOf(FindNested(reply.Find(IFLA_XDP), IFLA_XDP_PROG_ID)),
          .has_native_xdp = !xdp_mode.empty() && xdp_mode[0] == XDP_ATTACHED_DRV};
}

// A driver that does not report its channels has one queue.
void CountQueues(int any_socket, const std::string& name, Link& link) {
  ethtool_channels channels{};
  channels.cmd = ETHTOOL_GCHANNELS;
  ifreq request{};
  name.copy(request.ifr_name, IFNAMSIZ - 1);
  request.ifr_data = &channels;
  if (ioctl(any_socket, SIOCETHTOOL, &request) != 0) return;
  link.queues = std::max(channels.rx_count + channels.combined_count, 1U);
  link.transmit_queues = std::max(channels.tx_count + channels.combined_count, 1U);
  link.queues_max = std::max(channels.max_rx, channels.max_combined);
}

// A new socket shows net.ipv4.ip_default_ttl and net.ipv4.ip_no_pmtu_disc.
IpDefaults ReadIpv4Defaults(uint32_t mtu) {
  const Socket probe(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  const auto read = [&](int option) {
    int value = 0;
    socklen_t size = sizeof value;
    return getsockopt(probe.fd(), IPPROTO_IP, option, &value, &size) == 0 ? value : 0;
  };
  return {.mtu = mtu,
          .hop_limit = static_cast<uint8_t>(read(IP_TTL)),
          .may_fragment = read(IP_MTU_DISCOVER) == IP_PMTUDISC_DONT};
}

std::optional<Cidr> ReadPrefix(Octets address, size_t bits) {
  const std::optional<IpAddress> ip = AddressOf(address);
  return ip && bits > 0 ? PrefixOf(*ip, bits) : std::nullopt;
}

// Names a selector that FindRoute cannot evaluate for a response; null if the rule has none. The
// firewall may set the mark and the TOS, and next hops are not stored by the client's port.
const char* FindUnsupportedSelector(const NetlinkReply<fib_rule_hdr>& rule) {
  if (rule.Find(FRA_FWMARK) != nullptr || rule.Find(FRA_FWMASK) != nullptr) return "fwmark";
  if (rule.Find(FRA_DPORT_RANGE) != nullptr) return "dport";
  if (rule.header.tos != 0) return "tos";
  int rest = nlmsg_attrlen(rule.message, sizeof rule.header);
  for (const nlattr* attribute = nlmsg_attrdata(rule.message, sizeof rule.header);
       nla_ok(attribute, rest); attribute = nla_next(attribute, &rest)) {
    // The lookup has the same user and interfaces as the socket, which covers the older selectors.
    const int type = nla_type(attribute);
    if (type > FRA_DPORT_RANGE && type != kRuleSourcePortMask) {
      return "dscp, flowlabel or an unknown selector";
    }
  }
  return nullptr;
}

std::optional<KernelPolicy> ReadRule(const NetlinkReply<fib_rule_hdr>& rule) {
  const bool is_v4 = rule.header.family == AF_INET;
  const char* const selector = FindUnsupportedSelector(rule);
  if ((!is_v4 && rule.header.family != AF_INET6) || selector == nullptr) return std::nullopt;
  KernelPolicy policy{
      .is_v4 = is_v4,
      .description = absl::StrCat("IPv", is_v4 ? 4 : 6, " routing rule ",
                                  NumberOf(rule.Find(FRA_PRIORITY)), " depends on ", selector),
      .show_command = is_v4 ? "ip -4 rule" : "ip -6 rule"};
  if ((rule.header.flags & FIB_RULE_INVERT) != 0) return policy;
  // A response comes from `lo`, and from a socket that is not bound to an interface.
  const std::string input = TextOf(rule.Find(FRA_IIFNAME));
  const auto protocol = ValueOf<uint8_t>(rule.Find(FRA_IP_PROTO));
  if ((!input.empty() && input != "lo") || rule.Find(FRA_OIFNAME) != nullptr ||
      (protocol != 0 && protocol != IPPROTO_UDP)) {
    return std::nullopt;
  }
  policy.local = ReadPrefix(BytesOf(rule.Find(FRA_SRC)), rule.header.src_len);
  policy.clients = ReadPrefix(BytesOf(rule.Find(FRA_DST)), rule.header.dst_len);
  const auto ports = ValueOf<fib_rule_port_range>(rule.Find(FRA_SPORT_RANGE));
  const auto mask = ValueOf<uint16_t>(rule.Find(kRuleSourcePortMask));
  if (ports.end != 0 && (mask == 0 || mask == UINT16_MAX)) {
    policy.first_port = ports.start;
    policy.last_port = ports.end;
  }
  return policy;
}

// Inbound policies count too: the kernel drops a query that should have been encrypted.
std::optional<KernelPolicy> ReadIpsecPolicy(const NetlinkReply<xfrm_userpolicy_info>& reply) {
  const xfrm_selector& selector = reply.header.sel;
  const bool is_v4 = selector.family == AF_INET;
  const bool is_out = reply.header.dir == XFRM_POLICY_OUT;
  const bool is_bypass =
      reply.header.action == XFRM_POLICY_ALLOW && reply.Find(XFRMA_TMPL) == nullptr;
  // One with an interface ID applies only to what is routed through that interface.
  if ((!is_out && reply.header.dir != XFRM_POLICY_IN) || is_bypass ||
      reply.Find(XFRMA_IF_ID) != nullptr ||
      (selector.proto != 0 && selector.proto != IPPROTO_UDP)) {
    return std::nullopt;
  }
  const auto prefix = [&](const xfrm_address_t& address, size_t bits) {
    return ReadPrefix({reinterpret_cast<const uint8_t*>(&address), is_v4 ? 4U : 16U}, bits);
  };
  KernelPolicy policy{
      .is_v4 = is_v4,
      .local = prefix(selector.saddr, selector.prefixlen_s),
      .clients = prefix(selector.daddr, selector.prefixlen_d),
      .description = absl::StrCat("IPsec policy ", reply.header.index, " covers DNS"),
      .show_command = "ip -stats xfrm policy"};
  if (!is_out) std::swap(policy.local, policy.clients);
  if ((is_out ? selector.sport_mask : selector.dport_mask) == UINT16_MAX) {
    policy.first_port = policy.last_port = ntohs(is_out ? selector.sport : selector.dport);
  }
  return policy;
}

std::optional<Neighbor> ReadNeighbor(const NetlinkReply<ndmsg>& reply) {
  const std::optional<IpAddress> ip = AddressOf(BytesOf(reply.Find(NDA_DST)));
  const Octets mac = BytesOf(reply.Find(NDA_LLADDR));
  if (!ip || mac.size() != MacAddress().size() ||
      (reply.header.ndm_state & kUsableNeighborStates) == 0) {
    return std::nullopt;
  }
  // UseNeighbor would clear these flags, by which others claim the entry.
  const bool is_claimed =
      (reply.header.ndm_flags & NTF_EXT_LEARNED) != 0 || NumberOf(reply.Find(NDA_FLAGS_EXT)) != 0;
  return Neighbor{.link_index = reply.header.ndm_ifindex,
                  .ip = *ip,
                  .mac = ArrayOf<6>(mac),
                  .is_stale = reply.header.ndm_state == NUD_STALE && !is_claimed};
}

NetlinkMessage LinkRequest(int index, int flags) {
  ifinfomsg header{};
  header.ifi_index = index;
  NetlinkMessage request = NewRequest(RTM_GETLINK, flags, header);
  const uint32_t mask = RTEXT_FILTER_SKIP_STATS;
  PutAttribute(request, IFLA_EXT_MASK, &mask, sizeof mask);
  return request;
}

NetlinkMessage NeighborRequest(int type, int flags, int link_index, const IpAddress& ip,
                               uint8_t neighbor_flags) {
  ndmsg header{};
  header.ndm_family = FamilyOf(ip);
  header.ndm_ifindex = link_index;
  header.ndm_flags = neighbor_flags;
  NetlinkMessage request = NewRequest(type, flags, header);
  PutAddress(request, NDA_DST, ip);
  return request;
}

// Reads one reply, or one notification. Returns a negative error of libnl, or 0.
int ReceiveWith(nl_sock* socket, const std::function<void(nlmsghdr*)>& read) {
  using Read = std::function<void(nlmsghdr*)>;
  const auto call = [](nl_msg* message, void* reader) -> int {
    (*static_cast<Read*>(reader))(nlmsg_hdr(message));
    return NL_OK;
  };
  nl_socket_modify_cb(socket, NL_CB_VALID, NL_CB_CUSTOM, call, const_cast<Read*>(&read));
  return nl_recvmsgs_default(socket);
}

absl::Status AskOn(nl_sock* socket, nl_msg* request, const std::function<void(nlmsghdr*)>& read) {
  int result = nl_send_auto(socket, request);
  if (result >= 0) result = ReceiveWith(socket, read);
  return result < 0 ? net::NetlinkError(result) : absl::OkStatus();
}

// Returns false if notifications were lost.
bool ReceiveChanges(nl_sock* socket, const std::function<void(nlmsghdr*)>& read) {
  bool is_complete = true;
  for (int i = 0; i < kChangesPerCall; ++i) {
    const int error = ReceiveWith(socket, read);
    if (error == -NLE_AGAIN) break;
    if (error < 0) is_complete = false;
  }
  return is_complete;
}

}  // namespace

absl::StatusOr<Netlink::Channel> Netlink::OpenChannel(int protocol,
                                                      std::initializer_list<int> groups) {
  Channel channel;
  ASSIGN_OR_RETURN(channel.requests, net::OpenNetlink(protocol));
  ASSIGN_OR_RETURN(channel.changes, net::OpenNetlink(protocol, groups));
  return channel;
}

absl::StatusOr<std::unique_ptr<Netlink>> Netlink::Open() {
  ASSIGN_OR_RETURN(
      Channel routing,
      OpenChannel(NETLINK_ROUTE, {RTNLGRP_LINK, RTNLGRP_NEIGH, RTNLGRP_NEXTHOP, RTNLGRP_IPV4_IFADDR,
                                  RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV4_RULE, RTNLGRP_IPV6_IFADDR,
                                  RTNLGRP_IPV6_ROUTE, RTNLGRP_IPV6_RULE}));
  // The second needs CAP_NET_ADMIN, whose lack is reported for each interface.
  return std::unique_ptr<Netlink>(
      new Netlink(std::move(routing), OpenChannel(NETLINK_XFRM, {XFRMNLGRP_POLICY})));
}

absl::Status Netlink::Ask(nl_msg* request, const Reader& read) {
  return AskOn(routing_.requests.get(), request, read);
}

absl::StatusOr<Link> Netlink::AskForLink(nl_msg* request) {
  Link link;
  RETURN_IF_ERROR(
      Ask(request, [&](nlmsghdr* reply) { link = ReadLink(NetlinkReply<ifinfomsg>(reply)); }));
  return link;
}

absl::StatusOr<Link> Netlink::GetLink(int index) { return AskForLink(LinkRequest(index, 0).get()); }

absl::StatusOr<std::vector<Link>> Netlink::ListLinks() {
  std::vector<Link> links;
  RETURN_IF_ERROR(Ask(LinkRequest(0, NLM_F_DUMP).get(), [&](nlmsghdr* reply) {
    links.push_back(ReadLink(NetlinkReply<ifinfomsg>(reply)));
  }));
  return links;
}

bool Netlink::PeerHasXdp(const Link& veth) {
  const NetlinkMessage request = LinkRequest(veth.peer_index, 0);
  if (veth.peer_namespace) {
    PutAttribute(request, IFLA_TARGET_NETNSID, &*veth.peer_namespace, sizeof(uint32_t));
  }
  return AskForLink(request.get()).value_or(Link()).has_native_xdp;
}

absl::StatusOr<Link> Netlink::GetLink(const std::string& name) {
  const NetlinkMessage request = LinkRequest(0, 0);
  PutAttribute(request, IFLA_IFNAME, name.c_str(), name.size() + 1);
  ASSIGN_OR_RETURN(Link link, AskForLink(request.get()));
  CountQueues(nl_socket_get_fd(routing_.requests.get()), name, link);
  link.ipv4 = ReadIpv4Defaults(link.mtu);
  return link;
}

absl::StatusOr<std::vector<LinkAddress>> Netlink::ListAddresses() {
  std::vector<LinkAddress> addresses;
  const auto read = [&](nlmsghdr* message) {
    const NetlinkReply<ifaddrmsg> reply(message);
    const nlattr* const local = reply.Find(IFA_LOCAL);
    const auto ip = AddressOf(BytesOf(local != nullptr ? local : reply.Find(IFA_ADDRESS)));
    if (!ip || ip->IsLoopback() || (ip->is_v6() && reply.header.ifa_scope == RT_SCOPE_LINK) ||
        (reply.header.ifa_flags & IFA_F_TENTATIVE) != 0) {
      return;
    }
    addresses.push_back({.ip = *ip, .link_index = static_cast<int>(reply.header.ifa_index)});
  };
  RETURN_IF_ERROR(Ask(NewRequest(RTM_GETADDR, NLM_F_DUMP, ifaddrmsg{}).get(), read));
  return addresses;
}

absl::StatusOr<std::vector<KernelPolicy>> Netlink::ListPolicies() {
  std::vector<KernelPolicy> policies;
  const auto add = [&](std::optional<KernelPolicy> policy) {
    if (policy) policies.push_back(*std::move(policy));
  };
  RETURN_IF_ERROR(Ask(NewRequest(RTM_GETRULE, NLM_F_DUMP, fib_rule_hdr{}).get(),
                      [&](nlmsghdr* reply) { add(ReadRule(NetlinkReply<fib_rule_hdr>(reply))); }));
  if (absl::IsUnimplemented(ipsec_.status())) return policies;
  if (!ipsec_.ok()) return ipsec_.status();
  RETURN_IF_ERROR(AskOn(
      ipsec_->requests.get(),
      NewRequest(XFRM_MSG_GETPOLICY, NLM_F_DUMP, xfrm_userpolicy_id{}).get(),
      [&](nlmsghdr* reply) { add(ReadIpsecPolicy(NetlinkReply<xfrm_userpolicy_info>(reply))); }));
  return policies;
}

std::optional<Route> Netlink::FindRoute(const SocketAddress& from, const IpAddress& to) {
  if (from.ip.is_v4() != to.is_v4()) return std::nullopt;
  rtmsg header{};
  header.rtm_family = FamilyOf(to);
  header.rtm_dst_len = header.rtm_src_len = to.is_v4() ? 32 : 128;
  const NetlinkMessage request = NewRequest(RTM_GETROUTE, 0, header);
  PutAddress(request, RTA_SRC, from.ip);
  PutAddress(request, RTA_DST, to);
  const uint8_t protocol = IPPROTO_UDP;
  const uint16_t port = htons(from.port);
  PutAttribute(request, RTA_IP_PROTO, &protocol, sizeof protocol);
  PutAttribute(request, RTA_SPORT, &port, sizeof port);
  std::optional<Route> route;
  const auto read = [&](nlmsghdr* message) {
    const NetlinkReply<rtmsg> reply(message);
    if (reply.header.rtm_type != RTN_UNICAST || reply.Find(RTA_ENCAP) != nullptr) return;
    // RTA_VIA is a gateway of the other family, after the number of that family.
    const Octets via = BytesOf(reply.Find(RTA_VIA));
    const Octets gateway =
        via.size() > sizeof(rtvia) ? via.subspan(sizeof(rtvia)) : BytesOf(reply.Find(RTA_GATEWAY));
    const nlattr* const metrics = reply.Find(RTA_METRICS);
    route = {.link_index = static_cast<int>(NumberOf(reply.Find(RTA_OIF))),
             .gateway = AddressOf(gateway),
             .mtu = NumberOf(FindNested(metrics, RTAX_MTU)),
             .is_mtu_locked = (NumberOf(FindNested(metrics, RTAX_LOCK)) >> RTAX_MTU & 1) != 0,
             .hop_limit = static_cast<uint8_t>(NumberOf(FindNested(metrics, RTAX_HOPLIMIT)))};
  };
  return Ask(request.get(), read).ok() ? route : std::nullopt;
}

std::optional<Neighbor> Netlink::FindNeighbor(int link_index, const IpAddress& ip) {
  std::optional<Neighbor> neighbor;
  const absl::Status asked =
      Ask(NeighborRequest(RTM_GETNEIGH, 0, link_index, ip, 0).get(),
          [&](nlmsghdr* reply) { neighbor = ReadNeighbor(NetlinkReply<ndmsg>(reply)); });
  return asked.ok() ? neighbor : std::nullopt;
}

absl::Status Netlink::UseNeighbor(const Neighbor& neighbor) {
  const NetlinkMessage request =
      NeighborRequest(RTM_NEWNEIGH, NLM_F_ACK, neighbor.link_index, neighbor.ip, NTF_USE);
  return Ask(request.get(), [](nlmsghdr*) {});
}

absl::StatusOr<std::vector<std::string>> Netlink::ListFilters(int link_index) {
  std::vector<std::string> names;
  const auto read = [&](nlmsghdr* message) {
    const NetlinkReply<tcmsg> reply(message);
    const std::string kind = TextOf(reply.Find(TCA_KIND));
    if (kind != "bpf") {
      names.push_back(kind);
    } else if (reply.header.tcm_handle != 0) {  // Otherwise it only heads those of one priority.
      const std::string name = TextOf(FindNested(reply.Find(TCA_OPTIONS), TCA_BPF_NAME));
      names.push_back(name.empty() ? kind : name);
    }
  };
  for (const uint32_t direction : {TC_H_MIN_INGRESS, TC_H_MIN_EGRESS}) {
    tcmsg header{};
    header.tcm_ifindex = link_index;
    header.tcm_parent = TC_H_MAKE(TC_H_CLSACT, direction);
    RETURN_IF_ERROR(Ask(NewRequest(RTM_GETTFILTER, NLM_F_DUMP, header).get(), read));
  }
  return names;
}

absl::Status Netlink::WatchFiltering() {
  firewall_ = OpenChannel(NETLINK_NETFILTER, {NFNLGRP_NFTABLES});
  const int error = nl_socket_add_membership(routing_.changes.get(), RTNLGRP_TC);
  return error < 0 ? net::NetlinkError(error) : absl::OkStatus();
}

absl::Status Netlink::AskFirewall(nl_msg* request, const Reader& read) {
  if (!firewall_.ok()) return firewall_.status();
  absl::Status asked = AskOn(firewall_->requests.get(), request, read);
  // A dump that a change has interrupted leaves its rest in the socket.
  if (!asked.ok()) {
    ASSIGN_OR_RETURN(firewall_->requests, net::OpenNetlink(NETLINK_NETFILTER));
  }
  return asked;
}

std::vector<int> Netlink::ChangesDescriptors() const {
  std::vector<int> descriptors = {nl_socket_get_fd(routing_.changes.get())};
  if (ipsec_.ok()) descriptors.push_back(nl_socket_get_fd(ipsec_->changes.get()));
  if (firewall_.ok()) descriptors.push_back(nl_socket_get_fd(firewall_->changes.get()));
  return descriptors;
}

NetworkChanges Netlink::TakeChanges() {
  NetworkChanges changes;
  const Reader read = [&](nlmsghdr* message) {
    switch (message->nlmsg_type) {
      case RTM_NEWNEIGH:
        if (const auto neighbor = ReadNeighbor(NetlinkReply<ndmsg>(message))) {
          changes.neighbors.push_back(*neighbor);
        }
        break;
      case RTM_DELNEIGH:
      case RTM_GETNEIGH:
        break;
      case RTM_NEWLINK:
      case RTM_DELLINK:
      case RTM_NEWADDR:
      case RTM_DELADDR:
        changes.links = true;
        break;
      case RTM_NEWRULE:
      case RTM_DELRULE:
        changes.policies = true;
        break;
      case RTM_NEWQDISC:
      case RTM_DELQDISC:
      case RTM_NEWTFILTER:
      case RTM_DELTFILTER:
      case RTM_DELCHAIN:
        changes.filters = true;
        break;
      default:
        changes.routes = true;
    }
  };
  if (!ReceiveChanges(routing_.changes.get(), read)) {
    changes.links = changes.routes = changes.policies = changes.filters = true;
  }
  const Reader read_ipsec = [&](nlmsghdr*) { changes.policies = true; };
  if (ipsec_.ok() && !ReceiveChanges(ipsec_->changes.get(), read_ipsec)) changes.policies = true;
  const Reader read_firewall = [&](nlmsghdr*) { changes.firewall = true; };
  if (firewall_.ok() && !ReceiveChanges(firewall_->changes.get(), read_firewall)) {
    changes.firewall = true;
  }
  return changes;
}

}  // namespace pharos::dns
