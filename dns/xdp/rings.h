// One AF_XDP socket with its frames and its four rings. A frame goes from the fill ring to the
// receive ring, and then back, either directly or through the transmit and completion rings. Each
// ring can hold all frames, so none is ever full. One thread at a time, except where noted.
#pragma once

#include <xdp/xsk.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/octets.h"
#include "dns/xdp/status.h"

namespace pharos::dns {

class XdpRings {
 public:
  static constexpr uint32_t kFrames = 4096;
  // With zero copy, all packets of the interface arrive in these frames. Intel's drivers round the
  // space after the kernel's 256 bytes down to whole KiB, so with 2048 they drop full-sized ones.
  static constexpr uint32_t kFrameBytes = 4096;
  // How many frames to handle before a Flush, whose system call leaves the caches cold.
  static constexpr size_t kFramesPerFlush = 512;
  static constexpr uint64_t kLockedBytes = uint64_t{kFrames} * kFrameBytes;

  // ResourceExhausted if the frames cannot be locked in memory.
  static absl::StatusOr<std::unique_ptr<XdpRings>> Create();
  ~XdpRings();
  XdpRings(const XdpRings&) = delete;
  XdpRings& operator=(const XdpRings&) = delete;

  // Returns 0 or an errno value, after which it may be called again. EBUSY: the queue has a socket,
  // which is so for a moment after that has been closed. The functions below need a bound socket.
  int Bind(const std::string& interface, uint32_t queue, bool may_zero_copy);

  // These four from any thread.
  int descriptor() const { return xsk_socket__fd(socket_); }
  bool IsZeroCopy() const;
  // True once, after the interface has been deleted or moved to another network namespace.
  bool TakeLoss() const;
  XdpKernelCounts ReadKernelCounts() const;

  // Takes received frames. Each must be given to Send or Recycle.
  std::span<xdp_desc> Receive(std::span<xdp_desc> room);
  // Frames that Receive has yet to return.
  uint32_t CountWaiting() const;
  // From the frame's first byte to the end of the space that it may use.
  MutableOctets BufferOf(const xdp_desc& frame) const {
    return {frames_ + frame.addr, kFrameBytes - frame.addr % kFrameBytes};
  }
  // Another core or the card has just written the frame, and a response will overwrite it.
  void Prefetch(const xdp_desc& frame) const {
    for (const size_t line : {0, 64, 128}) __builtin_prefetch(frames_ + frame.addr + line, 1);
  }
  void Send(const xdp_desc& frame);
  void Recycle(uint64_t address);
  // Has the kernel send what it can, and returns finished frames to it. Returns the number of
  // frames that the interface dropped.
  uint32_t Flush();
  // Frames that were given to Send and have not come back. No event tells when they do, so Flush
  // must be called again.
  uint32_t in_flight() const { return in_flight_; }
  // How many have come back, modulo 2^32.
  uint32_t completed() const { return completed_; }
  // Whether the kernel has yet to take frames from the transmit ring, or holds most of them. A
  // driver may hold the last few that it has sent for any time.
  bool HasBacklog() const;

 private:
  XdpRings() = default;
  uint32_t Transmit();

  uint8_t* frames_ = nullptr;
  xsk_umem* memory_ = nullptr;
  xsk_socket* socket_ = nullptr;
  xsk_ring_prod fill_{}, transmit_{};
  xsk_ring_cons receive_{}, completion_{};
  uint32_t to_fill_ = 0, to_transmit_ = 0;  // Reserved in these rings and not yet submitted.
  uint32_t in_flight_ = 0, completed_ = 0;
};

}  // namespace pharos::dns
