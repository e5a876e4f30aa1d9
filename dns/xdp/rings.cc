#include "dns/xdp/rings.h"

#include <fcntl.h>
#include <linux/if_xdp.h>
#include <sys/mman.h>
#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "base/check.h"

namespace pharos::dns {
namespace {

// The kernel may hand a frame back before it frees that frame's slot in the fill or transmit ring.
// It frees all slots that it has read before it reads more, so each frame takes at most two.
constexpr uint32_t kProducerRingSlots = 2 * XdpRings::kFrames;
// In copy mode one system call sends this many frames, unless the option XDP_MAX_TX_SKB_BUDGET of
// Linux 6.17 allows more.
constexpr uint32_t kFramesPerSend = 32;
constexpr int kSendBudgetOption = 9, kSendBudget = 256;
// In copy mode, frames count against the send buffer until the card has sent them.
constexpr int kRingSendBufferBytes = 4 << 20;

}  // namespace

absl::StatusOr<std::unique_ptr<XdpRings>> XdpRings::Create() {
  std::unique_ptr<XdpRings> rings(new XdpRings);
  void* const frames =
      mmap(nullptr, kLockedBytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (frames == MAP_FAILED) return absl::ErrnoToStatus(errno, "cannot allocate frames");
  rings->frames_ = static_cast<uint8_t*>(frames);
  madvise(frames, kLockedBytes, MADV_HUGEPAGE);
  xsk_umem_config config{};
  config.fill_size = kProducerRingSlots;
  config.comp_size = kFrames;
  config.frame_size = kFrameBytes;
  const int error = -xsk_umem__create(&rings->memory_, frames, kLockedBytes, &rings->fill_,
                                      &rings->completion_, &config);
  if (error != 0) return absl::ErrnoToStatus(error, "cannot create an AF_XDP socket");
  fcntl(xsk_umem__fd(rings->memory_), F_SETFD, FD_CLOEXEC);
  for (uint64_t i = 0; i < kFrames; ++i) rings->Recycle(i * kFrameBytes);
  xsk_ring_prod__submit(&rings->fill_, std::exchange(rings->to_fill_, 0));
  return rings;
}

XdpRings::~XdpRings() {
  if (socket_ != nullptr) xsk_socket__delete(socket_);
  if (memory_ != nullptr) xsk_umem__delete(memory_);
  if (frames_ != nullptr) munmap(frames_, kLockedBytes);
}

int XdpRings::Bind(const std::string& interface, uint32_t queue, bool may_zero_copy) {
  xsk_socket_config config{};
  config.rx_size = kFrames;
  config.tx_size = kProducerRingSlots;
  config.libxdp_flags = XSK_LIBXDP_FLAGS__INHIBIT_PROG_LOAD;
  config.bind_flags = XDP_USE_NEED_WAKEUP | (may_zero_copy ? 0 : XDP_COPY);
  const int error = -xsk_socket__create(&socket_, interface.c_str(), queue, memory_, &receive_,
                                        &transmit_, &config);
  if (error != 0) return error;
  // It works without either.
  setsockopt(descriptor(), SOL_XDP, kSendBudgetOption, &kSendBudget, sizeof kSendBudget);
  setsockopt(descriptor(), SOL_SOCKET, SO_SNDBUFFORCE, &kRingSendBufferBytes, sizeof(int));
  return 0;
}

bool XdpRings::IsZeroCopy() const {
  xdp_options options{};
  socklen_t size = sizeof options;
  return getsockopt(descriptor(), SOL_XDP, XDP_OPTIONS, &options, &size) == 0 &&
         (options.flags & XDP_OPTIONS_ZEROCOPY) != 0;
}

bool XdpRings::TakeLoss() const {
  int error = 0;
  socklen_t size = sizeof error;
  return getsockopt(descriptor(), SOL_SOCKET, SO_ERROR, &error, &size) == 0 && error != 0;
}

XdpKernelCounts XdpRings::ReadKernelCounts() const {
  xdp_statistics counts{};
  socklen_t size = sizeof counts;
  CHECK(getsockopt(descriptor(), SOL_XDP, XDP_STATISTICS, &counts, &size) == 0);
  return {.rx_dropped = counts.rx_dropped,
          .rx_ring_full = counts.rx_ring_full,
          .rx_invalid_descs = counts.rx_invalid_descs,
          .tx_invalid_descs = counts.tx_invalid_descs,
          .rx_fill_ring_empty = counts.rx_fill_ring_empty_descs,
          .tx_ring_empty = counts.tx_ring_empty_descs};
}

std::span<xdp_desc> XdpRings::Receive(std::span<xdp_desc> room) {
  uint32_t first = 0;
  const uint32_t count = xsk_ring_cons__peek(&receive_, static_cast<uint32_t>(room.size()), &first);
  for (uint32_t i = 0; i < count; ++i) room[i] = *xsk_ring_cons__rx_desc(&receive_, first + i);
  if (count > 0) xsk_ring_cons__release(&receive_, count);
  return room.first(count);
}

uint32_t XdpRings::CountWaiting() const {
  return __atomic_load_n(receive_.producer, __ATOMIC_RELAXED) - receive_.cached_cons;
}

bool XdpRings::HasBacklog() const {
  return __atomic_load_n(transmit_.consumer, __ATOMIC_RELAXED) != *transmit_.producer ||
         in_flight_ > kFrames / 2;
}

void XdpRings::Send(const xdp_desc& frame) {
  uint32_t at = 0;
  CHECK(xsk_ring_prod__reserve(&transmit_, 1, &at) == 1);
  *xsk_ring_prod__tx_desc(&transmit_, at) = frame;
  ++to_transmit_;
  ++in_flight_;
}

void XdpRings::Recycle(uint64_t address) {
  uint32_t at = 0;
  CHECK(xsk_ring_prod__reserve(&fill_, 1, &at) == 1);
  *xsk_ring_prod__fill_addr(&fill_, at) = address;
  ++to_fill_;
}

uint32_t XdpRings::Transmit() {
  xsk_ring_prod__submit(&transmit_, std::exchange(to_transmit_, 0));
  if (in_flight_ == 0 || xsk_ring_prod__needs_wakeup(&transmit_) == 0) return 0;
  uint32_t dropped = 0;
  // EAGAIN: the call's budget is used up, or the card is busy. EBUSY: one frame was dropped.
  for (uint32_t calls = 0; calls <= in_flight_ / kFramesPerSend + dropped; ++calls) {
    if (sendto(descriptor(), nullptr, 0, MSG_DONTWAIT, nullptr, 0) == 0) break;
    if (errno != EAGAIN && errno != EBUSY) break;
    if (errno == EBUSY && ++dropped == in_flight_) break;
  }
  return dropped;
}

uint32_t XdpRings::Flush() {
  const uint32_t dropped = Transmit();
  uint32_t first = 0;
  const uint32_t count = xsk_ring_cons__peek(&completion_, kFrames, &first);
  for (uint32_t i = 0; i < count; ++i) Recycle(*xsk_ring_cons__comp_addr(&completion_, first + i));
  xsk_ring_cons__release(&completion_, count);
  in_flight_ -= count;
  completed_ += count;
  xsk_ring_prod__submit(&fill_, std::exchange(to_fill_, 0));
  if (xsk_ring_prod__needs_wakeup(&fill_) != 0) {
    recvfrom(descriptor(), nullptr, 0, MSG_DONTWAIT, nullptr, nullptr);
  }
  return dropped;
}

}  // namespace pharos::dns
