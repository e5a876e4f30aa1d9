#include "dns/xdp/next_hops.h"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/check.h"
#include "dns/bpf/object.h"

namespace pharos::dns {
namespace {

// At most 16,000 lookups a second, however many clients a flood claims to have.
constexpr size_t kLookupsPerTurn = 32;
constexpr absl::Duration kLookupPause = absl::Milliseconds(2);
// No notification tells of a smaller path MTU or of a redirect, so entries are also refreshed.
constexpr uint64_t kRefreshNs = 5'000'000'000;
// The response that the socket sends meanwhile makes the kernel resolve the neighbor.
constexpr uint64_t kUnresolvedRetryNs = 50'000'000;
// The least that a path carries (RFC 8200), and the least that Linux learns from ICMP (min_pmtu).
constexpr uint32_t kIpv6PathMtuMin = 1280, kIpv4PathMtuMin = 552;
constexpr uint16_t kNoResponseFits = 1;

// Longer responses leave through the socket. Behind a router the path MTU may shrink at any time,
// and only the socket follows that at once.
uint16_t LongestPacket(const Route& route, const IpDefaults& defaults, bool is_v4) {
  // Packets that routers may fragment need an ID, which only the kernel can assign.
  if (is_v4 && (defaults.may_fragment || route.is_mtu_locked)) return kNoResponseFits;
  uint32_t mtu = std::min<uint32_t>(defaults.mtu, UINT16_MAX);
  if (route.mtu != 0) mtu = std::min(mtu, route.mtu);
  if (route.gateway) mtu = std::min(mtu, is_v4 ? kIpv4PathMtuMin : kIpv6PathMtuMin);
  return static_cast<uint16_t>(mtu);
}

IpAddress AddressInKey(const __u8 (&bytes)[16], uint16_t ip_version) {
  return ip_version == 4 ? IpAddress::V4({bytes[0], bytes[1], bytes[2], bytes[3]})
                         : IpAddress::V6(std::to_array(bytes));
}

// A response to such a client needs the interface, which only a socket reports.
bool IsLinkLocalV6(const IpAddress& ip) {
  return ip.is_v6() && ip.octets()[0] == 0xfe && (ip.octets()[1] & 0xc0) == 0x80;
}

}  // namespace

NextHops::NextHops(uv_loop_t* loop, Netlink& netlink, const std::vector<KernelPolicy>& policies,
                   XdpProgram& program)
    : netlink_(netlink), policies_(policies), program_(program), pause_(loop) {
  const int requests = program.lookups_descriptor();
  CHECK(poll_.Open(this, [&](uv_poll_t* poll) { return uv_poll_init(loop, poll, requests); }) == 0);
  WaitForRequests();
}

void NextHops::SetLink(const Link& link) {
  const Link old = std::exchange(link_, link);
  // IPv4 routes that go down with a link are not announced.
  if (link.index != old.index || link.ipv4 != old.ipv4 || link.ipv6 != old.ipv6 ||
      link.mac != old.mac || link.is_up != old.is_up) {
    Invalidate();
  }
}

void NextHops::OnChanges(const NetworkChanges& changes) {
  const auto has_moved = [this](const Neighbor& neighbor) {
    const auto known = neighbors_.find(neighbor.ip);
    return neighbor.link_index == link_.index && known != neighbors_.end() &&
           known->second != neighbor.mac;
  };
  if (changes.routes || changes.policies || std::ranges::any_of(changes.neighbors, has_moved))
    Invalidate();
}

void NextHops::Invalidate() {
  neighbors_.clear();
  CHECK(program_.SetSettings(++generation_, link_.mac).ok());  // An array, which is never full.
}

void NextHops::WaitForRequests() {
  CHECK(uv_poll_start(poll_.get(), UV_READABLE, [](uv_poll_t* poll, int, int) {
          static_cast<NextHops*>(poll->data)->OnRequests();
        }) == 0);
}

void NextHops::OnRequests() {
  for (const XdpLookup& request : program_.TakeLookups(kLookupsPerTurn)) {
    if (neighbors_.size() >= kXdpClientsMax) Invalidate();
    ++lookups_;
    // After a failure, the client's queries stay with the kernel and the program asks again.
    program_.SetNextHop(request.client, LookUp(request)).IgnoreError();
  }
  uv_poll_stop(poll_.get());
  pause_.Once(kLookupPause, [this] { WaitForRequests(); });
}

XdpNextHop NextHops::LookUp(const XdpLookup& request) {
  const BpfFlow& client = request.client;
  const BpfEndpoint& endpoint = client.endpoint;
  const SocketAddress from{.ip = AddressInKey(endpoint.address, endpoint.ip_version),
                           .port = ntohs(endpoint.port)};
  const IpAddress to = AddressInKey(client.address, endpoint.ip_version);
  const uint64_t now_ns = KernelNowNs();
  XdpNextHop hop{};
  hop.generation = generation_;
  hop.look_up_at_ns = now_ns + kRefreshNs;
  if (std::ranges::any_of(policies_,
                          [&](const KernelPolicy& policy) { return policy.Covers(from, to); })) {
    hop.pass_reason = kXdpPassPolicy;
    return hop;
  }
  const IpDefaults& defaults = to.is_v4() ? link_.ipv4 : link_.ipv6;
  const std::optional<Route> route =
      to.IsUnspecified() || IsLinkLocalV6(to) ? std::nullopt : netlink_.FindRoute(from, to);
  if (!route || route->link_index != link_.index || defaults.hop_limit == 0) {
    hop.pass_reason = kXdpPassRoute;
    return hop;
  }
  const std::optional<Neighbor> neighbor =
      netlink_.FindNeighbor(link_.index, route->gateway.value_or(to));
  if (!neighbor) {
    hop.pass_reason = kXdpPassNextHop;
    hop.look_up_at_ns = now_ns + kUnresolvedRetryNs;
    return hop;
  }
  // The kernel does not see our responses, and would never notice that the neighbor is gone.
  if (neighbor->is_stale) netlink_.UseNeighbor(*neighbor).IgnoreError();
  // An older address stays, so that the notification of its change still invalidates its users.
  neighbors_.emplace(neighbor->ip, neighbor->mac);
  std::ranges::copy(neighbor->mac, hop.mac);
  hop.was_sender = std::ranges::equal(hop.mac, request.sender) ? 1 : 0;
  hop.hop_limit = route->hop_limit != 0 ? route->hop_limit : defaults.hop_limit;
  hop.mtu = LongestPacket(*route, defaults, to.is_v4());
  return hop;
}

}  // namespace pharos::dns
