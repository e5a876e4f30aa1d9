#include "agent/listen/notify_sender.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <utility>

#include "base/sockets/socket.h"
#include "base/threads/uv_handle.h"

namespace pharos::agent {
namespace {

// Both are of one family.
int CountCommonBits(const IpAddress& a, const IpAddress& b) {
  int bits = 0;
  for (size_t i = 0; i < a.octets().size() && bits == static_cast<int>(8 * i); ++i) {
    bits += std::countl_zero(static_cast<uint8_t>(a.octets()[i] ^ b.octets()[i]));
  }
  return bits;
}

// Connecting a UDP socket sends nothing.
std::optional<IpAddress> FindRoutedSource(const SocketAddress& to) {
  sockaddr_storage address{};
  const socklen_t size = to.ToSockaddr(address);
  const Socket probe(socket(address.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (connect(probe.fd(), reinterpret_cast<const sockaddr*>(&address), size) != 0) {
    return std::nullopt;
  }
  return BoundAddress(probe).ip;
}

}  // namespace

IpAddress ChooseNotifySource(const IpAddress& secondary, const std::vector<IpAddress>& listening,
                             const std::optional<IpAddress>& routed) {
  const IpAddress any = secondary.is_v4() ? IpAddress() : IpAddress::V6({});
  IpAddress best = any;
  int best_bits = -1;
  for (const IpAddress& own : listening) {
    if (own.is_v4() != secondary.is_v4() || (own.IsLoopback() && !secondary.IsLoopback())) continue;
    if (own == any || own == routed) return own;
    // The one nearest to the routed address is likely to be on the same interface.
    const int bits = CountCommonBits(own, routed.value_or(secondary));
    if (bits <= best_bits) continue;
    best = own;
    best_bits = bits;
  }
  return best;
}

// Sends datagrams from one address, and hands on what comes back.
class NotifySender::Datagrams {
 public:
  using Take = std::function<void(const SocketAddress& from, Octets message)>;

  Datagrams(uv_loop_t* loop, const IpAddress& from, Take take)
      : handle_(new Handle{.udp = {}, .take = std::move(take), .buffer = {}}) {
    uv_udp_init(loop, &handle_->udp);
    handle_->udp.data = handle_;
    sockaddr_storage address{};
    SocketAddress{from, 0}.ToSockaddr(address);
    uv_udp_bind(&handle_->udp, reinterpret_cast<const sockaddr*>(&address), 0);
    uv_udp_recv_start(
        &handle_->udp,
        [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
          auto& octets = static_cast<Handle*>(handle->data)->buffer;
          *buffer = uv_buf_init(reinterpret_cast<char*>(octets.data()), octets.size());
        },
        [](uv_udp_t* udp, ssize_t octets, const uv_buf_t* buffer, const sockaddr* from_address,
           unsigned) {
          if (octets <= 0 || from_address == nullptr) return;
          sockaddr_storage storage{};
          std::memcpy(
              &storage, from_address,
              from_address->sa_family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
          static_cast<Handle*>(udp->data)->take(
              SocketAddress::FromSockaddr(storage),
              {reinterpret_cast<const uint8_t*>(buffer->base), static_cast<size_t>(octets)});
        });
  }
  ~Datagrams() { CloseAndDelete<Handle>(&handle_->udp); }
  Datagrams(const Datagrams&) = delete;
  Datagrams& operator=(const Datagrams&) = delete;

  // What cannot be sent is lost, as what is lost on the way is.
  void Send(const SocketAddress& to, std::vector<uint8_t>& message) {
    sockaddr_storage address{};
    to.ToSockaddr(address);
    const uv_buf_t buffer =
        uv_buf_init(reinterpret_cast<char*>(message.data()), static_cast<unsigned>(message.size()));
    uv_udp_try_send(&handle_->udp, &buffer, 1, reinterpret_cast<const sockaddr*>(&address));
  }

 private:
  // libuv needs it until it is closed.
  struct Handle {
    uv_udp_t udp;
    Take take;
    std::array<uint8_t, 4096> buffer;
  };
  Handle* handle_;
};

NotifySender::NotifySender(uv_loop_t* loop, const Clock& clock, dns::Secondaries& secondaries,
                           std::vector<SocketAddress> listening, std::function<void()> on_event)
    : loop_(loop),
      clock_(clock),
      secondaries_(secondaries),
      listening_(std::move(listening)),
      on_event_(std::move(on_event)),
      timer_(loop) {}

NotifySender::~NotifySender() = default;

void NotifySender::SendDue() {
  const MonotonicTime now = clock_.Monotonic();
  for (dns::Notifier::Outgoing& outgoing : secondaries_.TakeDue(now)) {
    DatagramsTo(outgoing.to).Send(outgoing.to, outgoing.message);
  }
  on_event_();
  const MonotonicTime next = secondaries_.next_due();
  if (next == MonotonicTime::InfiniteFuture()) return timer_.Cancel();
  timer_.Once(std::max(next - now, absl::Milliseconds(1)), [this] { SendDue(); });
}

NotifySender::Datagrams& NotifySender::DatagramsTo(const SocketAddress& to) {
  std::vector<IpAddress> present;
  for (const SocketAddress& own : listening_) {
    if (!IsAbsentAddress(own.ip)) present.push_back(own.ip);
  }
  const IpAddress from = ChooseNotifySource(to.ip, present, FindRoutedSource(to));
  std::unique_ptr<Datagrams>& found = datagrams_[from];
  if (found == nullptr) {
    found = std::make_unique<Datagrams>(
        loop_, from, [this](const SocketAddress& source, Octets message) {
          secondaries_.OnMessage(source, message, clock_.Monotonic());
          SendDue();
        });
  }
  return *found;
}

}  // namespace pharos::agent
