#include "dns/forward/io/upstream_ports.h"

#include <algorithm>
#include <cerrno>
#include <span>
#include <utility>

#include "base/check.h"
#include "base/machine/descriptors.h"

namespace pharos::dns {
namespace {

// Whether the error may be what an ICMP message said about an earlier query. Others are about the
// message at hand.
bool IsFromIcmp(int error) {
  return error == ECONNREFUSED || error == EHOSTUNREACH || error == ENETUNREACH ||
         error == ENOPROTOOPT || error == EOPNOTSUPP || error == EACCES;
}

}  // namespace

struct UpstreamPorts::Port : std::enable_shared_from_this<Port> {
  SocketAddress upstream;
  Socket socket;
  UvHandle<uv_poll_t> poll;  // Null: closed.
  UpstreamPorts* ports = nullptr;
  uint64_t old_at_ms = 0;  // By the loop's clock.
  bool taking = true;
  size_t slot = 0;  // Its place in Taking::ports while it takes queries.
  // Of each id that was sent from here, whose it is; 0: nobody waits for it any more. An id is used
  // once, so a reply that comes too late is nobody else's.
  std::array<uint16_t, kQueriesMax> ids;
  std::array<uint64_t, kQueriesMax> exchanges;
  size_t sent = 0;
  size_t waiting = 0;

  // Its index in both arrays; `sent` if it was not sent from here.
  size_t Find(uint16_t id) const {
    return static_cast<size_t>(std::find(ids.begin(), ids.begin() + sent, id) - ids.begin());
  }

  std::vector<uint64_t> WaitingExchanges() const {
    std::vector<uint64_t> found;
    for (const uint64_t exchange : std::span(exchanges).first(sent)) {
      if (exchange != 0) found.push_back(exchange);
    }
    return found;
  }
};

UpstreamPorts::UpstreamPorts(uv_loop_t* loop, UpstreamSocketOwner& owner, Totals& totals,
                             absl::Duration age_max)
    : loop_(loop),
      owner_(owner),
      totals_(totals),
      age_max_(age_max),
      crowded_at_(static_cast<size_t>(DescriptorLimit()) / 4),
      sweep_(loop),
      buffer_(kBatch * kReplyOctetsMax) {
  before_wait_.Init(this, uv_prepare_init, loop);
  for (size_t i = 0; i < kBatch; ++i) {
    pieces_[i] = {&buffer_[i * kReplyOctetsMax], kReplyOctetsMax};
    received_[i].msg_hdr.msg_iov = &pieces_[i];
    received_[i].msg_hdr.msg_iovlen = 1;
  }
}

UpstreamPorts::~UpstreamPorts() { Close(); }

void UpstreamPorts::Close() {
  for (const auto& [upstream, taking] : taking_) {
    for (const PortRef& port : taking.ports) {
      if (port != nullptr) ClosePort(*port);
    }
  }
  for (const auto& [exchange, place] : places_) ClosePort(*place.port);
  taking_.clear();
  places_.clear();
  broken_.clear();
  unsent_.clear();
  sweep_.reset();
  before_wait_.Close();
}

// Connected, so that the kernel picks a random port, takes replies from nobody else, and tells of
// ICMP errors.
UpstreamPorts::PortRef UpstreamPorts::Open(const SocketAddress& upstream, size_t slot) {
  sockaddr_storage address;
  const socklen_t length = upstream.ToSockaddr(address);
  Socket socket(::socket(address.ss_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (socket.fd() < 0 ||
      connect(socket.fd(), reinterpret_cast<const sockaddr*>(&address), length) != 0) {
    return nullptr;
  }
  auto port = std::make_shared<Port>();
  port->upstream = upstream;
  port->socket = std::move(socket);
  port->ports = this;
  port->slot = slot;
  port->old_at_ms = uv_now(loop_) + static_cast<uint64_t>(absl::ToInt64Milliseconds(age_max_));
  const auto init = [&](uv_poll_t* poll) { return uv_poll_init(loop_, poll, port->socket.fd()); };
  if (port->poll.Open(port.get(), init) != 0) return nullptr;
  CHECK(uv_poll_start(port->poll.get(), UV_READABLE, [](uv_poll_t* poll, int status, int) {
          const PortRef readable = static_cast<Port*>(poll->data)->shared_from_this();
          readable->ports->OnReadable(readable, status);
        }) == 0);
  ++open_count_;
  ++taking_count_;
  ++totals_.open;
  ++totals_.taking;
  return port;
}

bool UpstreamPorts::IsOld(const Port& port) const { return uv_now(loop_) >= port.old_at_ms; }

bool UpstreamPorts::MayTake(const PortRef& port, uint16_t id) const {
  return port != nullptr && port->taking && !IsOld(*port) && port->sent < kQueriesMax &&
         port->Find(id) == port->sent;
}

size_t UpstreamPorts::CountSlots() const {
  if (totals_.open >= 2 * crowded_at_)
    return 1;  // With many threads, even a few each are too many.
  if (places_.size() + totals_.open - open_count_ >= crowded_at_) return kPortsWhenCrowded;
  const size_t of_others = std::min(totals_.taking - taking_count_, kTotalPortsMax);
  return std::clamp(kTotalPortsMax - of_others, kPortsWhenCrowded, kPortsMax);
}

bool UpstreamPorts::IsBusy(const Taking& taking) const {
  const PortRef& next = taking.ports[taking.next];
  return next != nullptr && !IsOld(*next);
}

UpstreamPorts::PortRef UpstreamPorts::Choose(Taking& taking, const SocketAddress& upstream,
                                             uint16_t id) {
  if (!sweeping_) SweepAfter(age_max_);
  const size_t slots = CountSlots();
  PortRef& next = taking.ports[taking.next];
  if (next != nullptr && IsOld(*next)) Retire(PortRef(next));
  if (next == nullptr) {
    next = Open(upstream, taking.next);
    taking.next = (taking.next + 1) % slots;
    if (next != nullptr) return next;
  }
  uint8_t drawn;
  random_.Fill(MutableOctets(&drawn, 1));
  PortRef& port = taking.ports[drawn % slots];
  if (port != nullptr && !MayTake(port, id)) Retire(PortRef(port));
  if (port == nullptr) port = Open(upstream, drawn % slots);
  if (port != nullptr) return port;
  // No more sockets are to be had, so one that is there has to do.
  const auto other = std::ranges::find_if(
      taking.ports, [&](const PortRef& candidate) { return MayTake(candidate, id); });
  return other == taking.ports.end() ? nullptr : *other;
}

bool UpstreamPorts::Send(uint64_t exchange, const SocketAddress& upstream, Octets message) {
  if (!sweep_) return false;
  if (const auto again = places_.find(exchange); again != places_.end()) {
    // If the port is broken, the exchange is among those that are told.
    return SendFrom(PortRef(again->second.port), message) != Sent::kNo;
  }
  Taking& taking = taking_[upstream];
  if (!IsBusy(taking)) return SendAlone(taking, exchange, upstream, message);
  const uint16_t id = LoadU16(message.data());
  if (!MayTake(taking.batch_port, id)) {
    SendBatch(taking);
    taking.batch_port = Choose(taking, upstream, id);
    if (taking.batch_port == nullptr) return false;
    uv_prepare_start(before_wait_.get(), [](uv_prepare_t* prepare) {
      static_cast<UpstreamPorts*>(prepare->data)->Flush();
    });
  }
  Queued& queued = taking.batch.emplace_back();
  queued.index = Assign(taking.batch_port, exchange, id);
  queued.message.assign(message.data(), message.data() + message.size());
  return true;
}

size_t UpstreamPorts::Assign(PortRef port, uint64_t exchange, uint16_t id) {
  const size_t index = port->sent++;
  port->ids[index] = id;
  port->exchanges[index] = exchange;
  ++port->waiting;
  places_.emplace(exchange, Place{std::move(port), index});
  return index;
}

bool UpstreamPorts::SendAlone(Taking& taking, uint64_t exchange, const SocketAddress& upstream,
                              Octets message) {
  const uint16_t id = LoadU16(message.data());
  for (size_t i = 0; i < kTriesMax; ++i) {
    PortRef port = Choose(taking, upstream, id);
    const Sent sent = port == nullptr ? Sent::kNo : SendFrom(port, message);
    if (sent == Sent::kNo) return false;
    if (sent == Sent::kBroken) continue;
    Assign(std::move(port), exchange, id);
    return true;
  }
  return false;
}

void UpstreamPorts::Flush() {
  if (!before_wait_) return;
  uv_prepare_stop(before_wait_.get());
  for (auto& [upstream, taking] : taking_) SendBatch(taking);
}

void UpstreamPorts::SendBatch(Taking& taking) {
  const PortRef port = std::exchange(taking.batch_port, nullptr);
  std::vector<Queued>& batch = taking.batch;
  std::erase_if(batch, [&port](const Queued& each) { return port->exchanges[each.index] == 0; });
  if (batch.empty()) return;
  std::array<iovec, kQueriesMax> pieces;
  std::array<mmsghdr, kQueriesMax> headers;
  for (size_t i = 0; i < batch.size(); ++i) {
    pieces[i] = {batch[i].message.data(), batch[i].message.size()};
    headers[i] = {};
    headers[i].msg_hdr.msg_iov = &pieces[i];
    headers[i].msg_hdr.msg_iovlen = 1;
  }
  const int result =
      sendmmsg(port->socket.fd(), headers.data(), static_cast<unsigned>(batch.size()), 0);
  const auto sent = static_cast<size_t>(std::max(result, 0));
  // After the first message, sendmmsg does not say which error stopped it. An ICMP error is the
  // likely one, and the kernel reports that only once.
  if (sent < batch.size() && (sent > 0 || IsFromIcmp(errno))) Break(port);
  for (const Queued& each : std::span(batch).subspan(sent)) {
    const uint64_t exchange = port->exchanges[each.index];
    Cancel(exchange);
    if (SendAlone(taking, exchange, port->upstream, each.message)) continue;
    unsent_.push_back(exchange);
    SweepAfter(absl::ZeroDuration());
  }
  batch.clear();
}

UpstreamPorts::Sent UpstreamPorts::SendFrom(const PortRef& port, Octets message) {
  if (send(port->socket.fd(), message.data(), message.size(), 0) ==
      static_cast<ssize_t>(message.size())) {
    return Sent::kYes;
  }
  if (!IsFromIcmp(errno)) return Sent::kNo;
  Break(port);
  return Sent::kBroken;
}

void UpstreamPorts::Break(const PortRef& port) {
  Retire(port);
  broken_.push_back(port);
  SweepAfter(absl::ZeroDuration());
}

void UpstreamPorts::Cancel(uint64_t exchange) {
  const auto at = places_.find(exchange);
  if (at == places_.end()) return;
  const PortRef port = std::move(at->second.port);
  port->exchanges[at->second.index] = 0;
  --port->waiting;
  places_.erase(at);
  if (!port->taking && port->waiting == 0) ClosePort(*port);
}

// An error comes before the replies that were there already, which are still good.
void UpstreamPorts::OnReadable(const PortRef& port, int status) {
  bool failed = status < 0;
  for (int i = 0; i < kReadsMax && port->poll; ++i) {
    const int received =
        recvmmsg(port->socket.fd(), received_.data(), kBatch, MSG_DONTWAIT, nullptr);
    if (received < 0) {
      if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR) break;
      failed = true;
      continue;
    }
    const auto count = static_cast<size_t>(received);
    for (size_t j = 0; j < count; ++j) {
      OnReply(port, MutableOctets(buffer_).subspan(j * kReplyOctetsMax, received_[j].msg_len));
    }
    if (count < kBatch) break;
  }
  if (failed) Fail(port);
}

void UpstreamPorts::OnReply(const PortRef& port, MutableOctets message) {
  const size_t index =
      message.size() < sizeof(uint16_t) ? port->sent : port->Find(LoadU16(message.data()));
  if (index < port->sent) {
    const uint64_t exchange = port->exchanges[index];
    if (exchange != 0) owner_.OnMessage(exchange, port->upstream, message);
    return;
  }
  // Whatever was asked from here may be what somebody tries to forge a reply for.
  for (const uint64_t exchange : port->WaitingExchanges()) {
    owner_.OnMessage(exchange, port->upstream, message);
  }
}

void UpstreamPorts::Retire(const PortRef& port) {
  if (!port->taking) return;
  StopTaking(*port);
  taking_[port->upstream].ports[port->slot] = nullptr;
  if (port->waiting == 0) ClosePort(*port);
}

void UpstreamPorts::StopTaking(Port& port) {
  if (!std::exchange(port.taking, false)) return;
  --taking_count_;
  --totals_.taking;
}

void UpstreamPorts::ClosePort(Port& port) {
  if (!port.poll) return;
  StopTaking(port);
  --open_count_;
  --totals_.open;
  port.poll.Close();
  port.socket = Socket();
}

void UpstreamPorts::Fail(const PortRef& port) {
  Retire(port);
  for (const uint64_t exchange : port->WaitingExchanges()) owner_.OnError(exchange);
}

void UpstreamPorts::SweepAfter(absl::Duration delay) {
  sweeping_ = true;
  sweep_->Once(delay, [this] { Sweep(); });
}

void UpstreamPorts::Sweep() {
  sweeping_ = false;
  for (const PortRef& port : std::exchange(broken_, {})) Fail(port);
  for (const uint64_t exchange : std::exchange(unsent_, {})) owner_.OnError(exchange);
  std::vector<PortRef> old;
  for (const auto& [upstream, taking] : taking_) {
    std::ranges::copy_if(taking.ports, std::back_inserter(old),
                         [this](const PortRef& port) { return port != nullptr && IsOld(*port); });
  }
  for (const PortRef& port : old) Retire(port);
  absl::erase_if(taking_, [](const auto& entry) {
    return entry.second.batch.empty() &&
           std::ranges::all_of(entry.second.ports,
                               [](const PortRef& port) { return port == nullptr; });
  });
  if (!taking_.empty() && !sweeping_) SweepAfter(age_max_);
}

}  // namespace pharos::dns
