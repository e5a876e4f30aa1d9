#include "dns/xdp/netlink.h"

#include <linux/ethtool.h>
#include <linux/if.h>
#include <linux/if_arp.h>
#include <linux/rtnetlink.h>
#include <linux/sockios.h>
#include <netlink/attr.h>
#include <netlink/msg.h>
#include <netlink/netlink.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "base/status_macros.h"

namespace pharos::dns {
namespace {

constexpr int kChangesBufferBytes = 1 << 20;
constexpr int kChangesPerCall = 1024;
constexpr uint16_t kUsableNeighborStates =
    NUD_PERMANENT | NUD_NOARP | NUD_REACHABLE | NUD_STALE | NUD_DELAY | NUD_PROBE;

using NetlinkMessage = std::unique_ptr<nl_msg, void (*)(nl_msg*)>;

template <typename Header>
NetlinkMessage NewRequest(int type, int flags, Header header) {
  NetlinkMessage message(nlmsg_alloc_simple(type, flags), nlmsg_free);
  CHECK(message != nullptr && nlmsg_append(message.get(), &header, sizeof header, 4) == 0);
  return message;
}

void PutAttribute(const NetlinkMessage& message, int type, const void* data, size_t size) {
  CHECK(nla_put(message.get(), type, static_cast<int>(size), data) == 0);
}

void PutAddress(const NetlinkMessage& message, int type, const IpAddress& ip) {
  PutAttribute(message, type, ip.octets().data(), ip.octets().size());
}

uint8_t FamilyOf(const IpAddress& ip) { return ip.is_v4() ? AF_INET : AF_INET6; }

// A message from the kernel: a fixed header and attributes.
template <typename Header>
struct NetlinkReply {
  explicit NetlinkReply(nlmsghdr* whole) : message(whole) {
    if (nlmsg_valid_hdr(whole, sizeof header)) {
      std::memcpy(&header, nlmsg_data(whole), sizeof header);
    }
  }
  nlattr* Find(int type) const { return nlmsg_find_attr(message, sizeof header, type); }

  nlmsghdr* message;
  Header header{};
};

nlattr* FindNested(const nlattr* parent, int type) {
  return parent == nullptr
             ? nullptr
             : nla_find(static_cast<nlattr*>(nla_data(parent)), nla_len(parent), type);
}

// An attribute that is missing reads as empty, or as 0.
Octets BytesOf(const nlattr* attribute) {
  if (attribute == nullptr) return {};
  return {static_cast<const uint8_t*>(nla_data(attribute)),
          static_cast<size_t>(nla_len(attribute))};
}

uint32_t NumberOf(const nlattr* attribute) {
  return BytesOf(attribute).size() == sizeof(uint32_t) ? nla_get_u32(attribute) : 0;
}

std::string TextOf(const nlattr* attribute) {
  const std::string_view text = AsText(BytesOf(attribute));
  return std::string(text.substr(0, text.find('\0')));
}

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
  return {.index = reply.header.ifi_index,
          .kind = TextOf(FindNested(info, IFLA_INFO_KIND)),
          .master_kind = TextOf(FindNested(info, IFLA_INFO_SLAVE_KIND)),
          .has_master = NumberOf(reply.Find(IFLA_MASTER)) != 0,
          .is_ethernet = reply.header.ifi_type == ARPHRD_ETHER,
          .is_loopback = (reply.header.ifi_flags & IFF_LOOPBACK) != 0,
          .is_up = (reply.header.ifi_flags & IFF_UP) != 0,
          .mtu = NumberOf(reply.Find(IFLA_MTU)),
          .mac = ArrayOf<6>(BytesOf(reply.Find(IFLA_ADDRESS))),
          .xdp_program = NumberOf(FindNested(reply.Find(IFLA_XDP), IFLA_XDP_PROG_ID))};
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
  link.queues_max = std::max(channels.max_rx, channels.max_combined);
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

absl::Status NetlinkError(int error) {
  const std::string message = absl::StrCat("netlink: ", nl_geterror(error));
  return error == -NLE_NODEV ? absl::NotFoundError(message) : absl::UnavailableError(message);
}

}  // namespace

absl::StatusOr<std::unique_ptr<Netlink>> Netlink::Open() {
  NetlinkSocket requests(nl_socket_alloc(), nl_socket_free);
  NetlinkSocket changes(nl_socket_alloc(), nl_socket_free);
  for (nl_sock* const socket : {requests.get(), changes.get()}) {
    CHECK(socket != nullptr);
    nl_socket_disable_auto_ack(socket);
    nl_socket_disable_seq_check(socket);
    if (const int error = nl_connect(socket, NETLINK_ROUTE); error < 0) return NetlinkError(error);
  }
  nl_socket_set_buffer_size(changes.get(), kChangesBufferBytes, 0);
  int error =
      nl_socket_add_memberships(changes.get(), RTNLGRP_LINK, RTNLGRP_NEIGH, RTNLGRP_NEXTHOP,
                                RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV4_ROUTE, RTNLGRP_IPV4_RULE,
                                RTNLGRP_IPV6_IFADDR, RTNLGRP_IPV6_ROUTE, RTNLGRP_IPV6_RULE, 0);
  if (error == 0) error = nl_socket_set_nonblocking(changes.get());
  if (error < 0) return NetlinkError(error);
  return std::unique_ptr<Netlink>(new Netlink(std::move(requests), std::move(changes)));
}

absl::Status Netlink::Ask(nl_msg* request, const Reader& read) {
  int result = nl_send_auto(requests_.get(), request);
  if (result >= 0) result = ReceiveWith(requests_.get(), read);
  return result < 0 ? NetlinkError(result) : absl::OkStatus();
}

absl::StatusOr<Link> Netlink::AskForLink(int index, const std::string& name) {
  ifinfomsg header{};
  header.ifi_index = index;
  const NetlinkMessage request = NewRequest(RTM_GETLINK, 0, header);
  if (index == 0) PutAttribute(request, IFLA_IFNAME, name.c_str(), name.size() + 1);
  const uint32_t mask = RTEXT_FILTER_SKIP_STATS;
  PutAttribute(request, IFLA_EXT_MASK, &mask, sizeof mask);
  Link link;
  RETURN_IF_ERROR(Ask(request.get(),
                      [&](nlmsghdr* reply) { link = ReadLink(NetlinkReply<ifinfomsg>(reply)); }));
  return link;
}

absl::StatusOr<Link> Netlink::GetLink(int index) { return AskForLink(index, ""); }

absl::StatusOr<Link> Netlink::GetLink(const std::string& name) {
  ASSIGN_OR_RETURN(Link link, AskForLink(0, name));
  CountQueues(nl_socket_get_fd(requests_.get()), name, link);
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
    route = {.link_index = static_cast<int>(NumberOf(reply.Find(RTA_OIF))),
             .next_hop = AddressOf(gateway).value_or(to),
             .mtu = NumberOf(FindNested(reply.Find(RTA_METRICS), RTAX_MTU))};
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

int Netlink::changes_descriptor() const { return nl_socket_get_fd(changes_.get()); }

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
      default:
        changes.routes = true;
    }
  };
  for (int i = 0; i < kChangesPerCall; ++i) {
    const int error = ReceiveWith(changes_.get(), read);
    if (error == -NLE_AGAIN) break;
    if (error < 0) changes.links = changes.routes = true;  // Notifications were lost.
  }
  return changes;
}

}  // namespace pharos::dns
