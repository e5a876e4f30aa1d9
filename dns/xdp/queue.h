// Feeds the queries of one receive queue to a DNS thread's handler, in batches, as UdpListener does
// those of a socket. A response that is not ready at once, or does not fit, leaves through the
// thread's UDP socket for the same address. All calls on that thread, except where noted.
#pragma once

#include <uv.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <span>
#include <utility>
#include <vector>

#include "base/counter.h"
#include "base/threads/loop.h"
#include "dns/transport/overload.h"
#include "dns/transport/read_poll.h"
#include "dns/transport/server.h"
#include "dns/xdp/frame.h"
#include "dns/xdp/rings.h"

namespace pharos::dns {

// One thread writes, any thread reads.
struct XdpQueueCounters {
  Counter queries;
  Counter responses;
  Counter large_responses;
  Counter send_failed;
};

class XdpQueue {
 public:
  // Borrows all three. The rings are bound.
  XdpQueue(const Server::Thread& thread, XdpRings& rings, XdpQueueCounters& counters);
  XdpQueue(const XdpQueue&) = delete;
  XdpQueue& operator=(const XdpQueue&) = delete;

  // Before the rings are closed: answers the queries in them, through the UDP sockets.
  void Drain();

  // Whether responses are waiting and none has been sent for seconds. From any thread.
  bool is_stalled() const { return stalled_ms_.load(std::memory_order_relaxed) >= kStallMs; }

 private:
  static constexpr uint64_t kStallMs = 2000;
  static constexpr size_t kBatch = UdpListener::kBatch;

  void Serve();
  // Answers and sends what one Flush takes.
  void ServeSome();
  // Meanwhile prefetches the frames of the next batch, which are the first of `next`.
  void HandleBatch(std::span<xdp_desc> received, std::span<const xdp_desc> next);
  // Returns the length of the response that is now in the frame; 0 if there is none.
  size_t Answer(size_t index, ReplyPath& path);
  // The socket that would have received a query for `local`; null if there is none.
  Listener* FindSocket(const SocketAddress& local);
  void FlushLater(uint64_t delay_ms);
  void CheckProgress();

  const Server::Thread& thread_;
  XdpRings& rings_;
  XdpQueueCounters& counters_;
  ReadPoll poll_;  // After an error it stops, and XdpInterface replaces this queue.
  bool is_draining_ = false;
  LoopTimer flush_timer_;
  uint64_t flush_delay_ms_ = 0;  // That the timer was last set to.
  uint64_t checked_ms_ = 0;      // When CheckProgress last ran.
  uint32_t completed_ = 0;       // At that time.
  std::atomic<uint64_t> stalled_ms_ = 0;
  Overload overload_;
  std::vector<std::pair<SocketAddress, Listener*>> recent_sockets_;
  std::array<QueryFrame, kBatch> frames_;
  std::array<Octets, kBatch> messages_;
  // From the frame before, which will have been overwritten when this one is answered.
  struct Differences {
    bool client_ip, local;
  };
  std::array<Differences, kBatch> differs_{};
  // The handler needs space for the largest response, and the query intact while it writes.
  std::vector<uint8_t> response_;
};

}  // namespace pharos::dns
