#include "dns/transport/udp_listener.h"

#include <linux/sock_diag.h>
#include <netinet/in.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/check.h"
#include "base/times.h"

namespace pharos::dns {
namespace {

// Enough for a burst of some thousand queries while a batch is answered; the kernel's default holds
// about two hundred.
constexpr int kReceiveBufferOctets = 4 << 20;
// Replies to a client that does not answer ARP wait in the kernel for 3 s and count against the
// send buffer, up to 208 KiB for each such client. That is also the default size of the buffer.
constexpr int kSendBufferBytes = 8 << 20;

// The address a datagram was sent to, from its control data.
bool ReadLocalAddress(const msghdr& header, ReplyPath& path) {
  for (cmsghdr* c = CMSG_FIRSTHDR(&header); c != nullptr;
       c = CMSG_NXTHDR(const_cast<msghdr*>(&header), c)) {
    if (c->cmsg_level == IPPROTO_IP && c->cmsg_type == IP_PKTINFO) {
      in_pktinfo info;
      std::memcpy(&info, CMSG_DATA(c), sizeof info);
      std::array<uint8_t, 4> octets;
      // For a broadcast, ipi_addr is no address that a reply can leave from.
      std::memcpy(octets.data(), &info.ipi_spec_dst, octets.size());
      path.local_ip = IpAddress::V4(octets);
      return true;
    }
    if (c->cmsg_level == IPPROTO_IPV6 && c->cmsg_type == IPV6_PKTINFO) {
      in6_pktinfo info;
      std::memcpy(&info, CMSG_DATA(c), sizeof info);
      std::array<uint8_t, 16> octets;
      std::memcpy(octets.data(), &info.ipi6_addr, octets.size());
      path.local_ip = IpAddress::V6(octets);
      path.local_interface = IN6_IS_ADDR_LINKLOCAL(&info.ipi6_addr) ? info.ipi6_ifindex : 0;
      return true;
    }
  }
  return false;
}

// `client` is that of the previous datagram. Most share its address, as they come from this machine
// or from a few resolvers.
void ReadClient(const sockaddr_storage& from, SocketAddress& client) {
  const auto& v4 = reinterpret_cast<const sockaddr_in&>(from);
  if (from.ss_family == AF_INET && client.ip.is_v4() &&
      std::memcmp(&v4.sin_addr, client.ip.octets().data(), sizeof v4.sin_addr) == 0) {
    client.port = ntohs(v4.sin_port);
  } else {
    client = SocketAddress::FromSockaddr(from);
  }
}

// When a datagram came, from its control data; the infinite past if it does not say.
absl::Time ReadArrival(const msghdr& header) {
  for (cmsghdr* c = CMSG_FIRSTHDR(&header); c != nullptr;
       c = CMSG_NXTHDR(const_cast<msghdr*>(&header), c)) {
    if (c->cmsg_level != SOL_SOCKET || c->cmsg_type != SCM_TIMESTAMPNS) continue;
    timespec time;
    std::memcpy(&time, CMSG_DATA(c), sizeof time);
    return absl::TimeFromTimespec(time);
  }
  return absl::InfinitePast();
}

// Writes control data that makes a datagram leave from the path's local address; returns its
// length.
size_t WriteLocalAddress(const ReplyPath& path, MutableOctets control) {
  const IpAddress& local = path.local_ip;
  std::memset(control.data(), 0, control.size());
  auto* c = reinterpret_cast<cmsghdr*>(control.data());
  if (local.is_v4()) {
    in_pktinfo info{};
    std::memcpy(&info.ipi_spec_dst, local.octets().data(), 4);
    c->cmsg_level = IPPROTO_IP;
    c->cmsg_type = IP_PKTINFO;
    c->cmsg_len = CMSG_LEN(sizeof info);
    std::memcpy(CMSG_DATA(c), &info, sizeof info);
    return CMSG_SPACE(sizeof info);
  }
  in6_pktinfo info{};
  std::memcpy(&info.ipi6_addr, local.octets().data(), 16);
  info.ipi6_ifindex = path.local_interface;
  c->cmsg_level = IPPROTO_IPV6;
  c->cmsg_type = IPV6_PKTINFO;
  c->cmsg_len = CMSG_LEN(sizeof info);
  std::memcpy(CMSG_DATA(c), &info, sizeof info);
  return CMSG_SPACE(sizeof info);
}

}  // namespace

UdpListener::UdpListener(uv_loop_t* loop, Socket socket, QueryHandler& handler)
    : socket_(std::move(socket)),
      poll_(loop, socket_.fd(), [this] { OnReadable(); }),
      handler_(handler),
      bound_(BoundAddress(socket_)),
      wildcard_(bound_.ip.IsUnspecified()),
      opened_(WallTime::Now()),
      requests_(kBatch),
      replies_(socket_.fd(), counters_.replies),
      late_(kBatch) {
  const int on = 1;
  if (wildcard_) {
    const bool v4 = bound_.ip.is_v4();
    CHECK(setsockopt(socket_.fd(), v4 ? IPPROTO_IP : IPPROTO_IPV6,
                     v4 ? IP_PKTINFO : IPV6_RECVPKTINFO, &on, sizeof on) == 0);
  }
  // As much as the host allows; net.core.rmem_max bounds it without an error.
  setsockopt(socket_.fd(), SOL_SOCKET, SO_RCVBUF, &kReceiveBufferOctets,
             sizeof kReceiveBufferOctets);
  queue_bytes_max_ = ReadMemory(SK_MEMINFO_RCVBUF);
  // The first needs CAP_NET_ADMIN; net.core.wmem_max bounds the second.
  for (const int option : {SO_SNDBUFFORCE, SO_SNDBUF}) {
    if (setsockopt(socket_.fd(), SOL_SOCKET, option, &kSendBufferBytes, sizeof(int)) == 0) break;
  }
  for (size_t i = 0; i < kBatch; ++i) {
    vectors_[i] = {requests_[i].octets.data(), kRequestOctetsMax};
    received_[i].msg_hdr.msg_name = &requests_[i].from;
    received_[i].msg_hdr.msg_iov = &vectors_[i];
    received_[i].msg_hdr.msg_iovlen = 1;
    received_[i].msg_hdr.msg_control = &requests_[i].control;
  }
  before_wait_.Init(this, uv_prepare_init, loop);
}

UdpListener::~UdpListener() { replies_.Flush(); }

bool UdpListener::Drain() {
  poll_.Close();
  replies_.Flush();  // The process may exit before the loop's next turn.
  return true;
}

void UdpListener::OnReadable() {
  const uint64_t began_ms = poll_.now_ms();
  const absl::Duration since_last =
      absl::Milliseconds(static_cast<int64_t>(began_ms - std::exchange(turn_began_ms_, began_ms)));
  bool emptied = false;
  int count = kBusyMin;
  for (int i = 0; i < kBatchesPerTurn && count >= kBusyMin; ++i) {
    count = ReceiveBatch();
    if (count > 0) HandleBatch(count);
    emptied = emptied || count < static_cast<int>(kBatch);
  }
  poll_.SetBusy(!emptied);
  if (!emptied) {
    const Backlog::Turn turn{since_last, kBatch * kBatchesPerTurn,
                             ReadMemory(SK_MEMINFO_RMEM_ALLOC)};
    overload_.OnQueue(turn.queued_octets, queue_bytes_max_, began_ms);
    StampArrivals(backlog_.OnFullTurn(turn, WallTime::Now()));
  } else if (stamping_) {
    StampArrivals(backlog_.OnEmptied(WallTime::Now()));
  }
}

void UdpListener::StampArrivals(bool on) {
  if (on == stamping_) return;
  const int value = on ? 1 : 0;
  // Without it nothing is shed, which is no worse than before.
  if (setsockopt(socket_.fd(), SOL_SOCKET, SO_TIMESTAMPNS, &value, sizeof value) == 0) {
    stamping_ = on;
    used_ = kBatch;  // All of them are made with or without room for it.
  }
}

uint32_t UdpListener::ReadMemory(int index) const {
  std::array<uint32_t, SK_MEMINFO_VARS> info{};
  socklen_t size = sizeof info;
  if (getsockopt(socket_.fd(), SOL_SOCKET, SO_MEMINFO, info.data(), &size) != 0) return 0;
  return info[static_cast<size_t>(index)];
}

void UdpListener::ReportCounters(const CounterReader& reader) {
  counters_.kernel_dropped.Set(ReadMemory(SK_MEMINFO_DROPS));
  reader.udp(counters_);
}

void UdpListener::PrepareToReceive(size_t i) {
  msghdr& header = received_[i].msg_hdr;
  header.msg_namelen = sizeof(Request::from);
  header.msg_controllen = wildcard_ || stamping_ ? sizeof(Request::control) : 0;
}

int UdpListener::ReceiveBatch() {
  for (size_t i = 0; i < used_; ++i) PrepareToReceive(i);
  used_ = 0;
  const int count = recvmmsg(socket_.fd(), received_.data(), kBatch, MSG_DONTWAIT, nullptr);
  if (count > 0) {
    used_ = static_cast<size_t>(count);
    counters_.received.Add(static_cast<uint64_t>(count));
    counters_.batches.Add();
  }
  return count;
}

void UdpListener::HandleBatch(int count) {
  const absl::Time now = stamping_ ? WallTime::Now() : absl::InfinitePast();
  for (size_t i = 0; i < static_cast<size_t>(count); ++i) {
    messages_[i] = Octets(requests_[i].octets).first(received_[i].msg_len);
  }
  ReplyPath path;
  path.listener = this;
  path.overloaded = overload_.IsActive(turn_began_ms_);
  handling_ = true;
  handler_.BeginBatch();
  handler_.LookAhead(std::span(messages_).first(static_cast<size_t>(count)));
  for (size_t i = 0; i < static_cast<size_t>(count); ++i) {
    Request& request = requests_[i];
    const msghdr& header = received_[i].msg_hdr;
    if (messages_[i].size() < kHeaderOctets) {
      counters_.too_short.Add();
      continue;
    }
    if (stamping_ && ShouldShed(ReadArrival(header), now)) {
      counters_.shed.Add();
      continue;
    }
    ReadClient(request.from, path.client);
    if (wildcard_) path.local_ip_known = ReadLocalAddress(header, path);
    const size_t octets = handler_.HandleAhead(i, messages_[i], path, replies_.Room()).value_or(0);
    if (octets == 0) continue;
    ReplyTarget target{&request.from, header.msg_namelen, {}};
    if (path.local_ip_known) {
      const size_t control_octets = WriteLocalAddress(path, request.control.octets);
      target.local = Octets(request.control.octets).first(control_octets);
    }
    replies_.Add(target, octets);
  }
  handler_.EndBatch();
  replies_.Flush();
  handling_ = false;
}

// Queries that were held during a restart are old, but not because of overload.
bool UdpListener::ShouldShed(absl::Time arrived, absl::Time now) const {
  const bool was_held = arrived < opened_ && opened_ - arrived < Backlog::kClockJump;
  return !was_held && Backlog::IsTooOld(arrived, now);
}

// Late replies come in bunches, as what they waited for does, so they leave together.
void UdpListener::Send(const ReplyPath& path, Octets message) {
  // Room in the batch is where a reply is being written.
  if (handling_) return SendAtOnce(path, message);
  const MutableOctets room = replies_.Room();
  std::ranges::copy(message, room.begin());
  Late& late = late_[late_next_++ % kBatch];
  ReplyTarget target{&late.to, path.client.ToSockaddr(late.to), {}};
  if (path.local_ip_known) {
    const size_t octets = WriteLocalAddress(path, late.control.octets);
    target.local = Octets(late.control.octets).first(octets);
  }
  replies_.Add(target, message.size());
  if (uv_is_active(reinterpret_cast<uv_handle_t*>(before_wait_.get())) != 0) return;
  uv_prepare_start(before_wait_.get(), [](uv_prepare_t* prepare) {
    static_cast<UdpListener*>(prepare->data)->replies_.Flush();
    uv_prepare_stop(prepare);
  });
}

void UdpListener::SendAtOnce(const ReplyPath& path, Octets message) {
  sockaddr_storage to;
  ControlData control;
  iovec vector{const_cast<uint8_t*>(message.data()), message.size()};
  msghdr header{};
  header.msg_namelen = path.client.ToSockaddr(to);
  header.msg_name = &to;
  header.msg_iov = &vector;
  header.msg_iovlen = 1;
  if (path.local_ip_known) {
    header.msg_control = control.octets.data();
    header.msg_controllen = WriteLocalAddress(path, control.octets);
  }
  const bool sent = sendmsg(socket_.fd(), &header, MSG_DONTWAIT) >= 0;
  (sent ? counters_.replies.sent : counters_.replies.send_failed).Add();
}

}  // namespace pharos::dns
