// AF_XDP on one configured interface: attaches the program, gives each receive queue a socket on a
// DNS thread, and follows the interface as it changes, disappears and returns. Whatever fails, the
// UDP sockets go on answering. All calls on the thread `xdp`.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/threads/loop.h"
#include "dns/transport/server.h"
#include "dns/xdp/front_end.h"
#include "dns/xdp/netlink.h"
#include "dns/xdp/next_hops.h"
#include "dns/xdp/options.h"
#include "dns/xdp/program.h"
#include "dns/xdp/queue.h"
#include "dns/xdp/rings.h"
#include "dns/xdp/status.h"

namespace pharos::dns {

// An address of this machine, and the interface that has it.
struct OwnedAddress {
  IpAddress ip;
  Link owner;
};

class XdpInterface {
 public:
  // Borrows `loop`, `netlink`, `policies`, `server` and the maps of `cache`. Queue N is
  // served by DNS thread `first_thread` + N, modulo their number.
  XdpInterface(std::string name, XdpMode mode, size_t first_thread, Loop& loop, Netlink& netlink,
               const std::vector<KernelPolicy>& policies, Server& server, XdpCache cache);
  ~XdpInterface();
  XdpInterface(const XdpInterface&) = delete;
  XdpInterface& operator=(const XdpInterface&) = delete;

  // Brings the attachment up to date. Call after links or addresses have changed, and regularly.
  void Update(std::span<const OwnedAddress> addresses);
  void OnChanges(const NetworkChanges& changes);
  // Whether a queue is still held by the socket of a process that has just ended.
  bool is_waiting_for_queue() const { return waiting_for_queue_; }
  XdpStatus Status() const;

 private:
  struct Queue {
    // Kept after a failure to bind: libxdp 1.3 does not free rings that were never bound.
    std::unique_ptr<XdpRings> rings;
    std::unique_ptr<XdpQueue> reader;  // Null unless the rings are bound.
    XdpQueueCounters counters;
    uint64_t stalled_until_ms = 0;  // It is not bound before then.
  };

  std::optional<XdpProblem> Reconcile(std::span<const OwnedAddress> addresses);
  std::optional<XdpProblem> Attach();
  std::optional<XdpProblem> CheckLockedMemory() const;
  std::optional<XdpProblem> BindQueues();
  std::optional<XdpProblem> Bind(uint32_t index);
  void UnbindStalledQueues();
  void UpdateCacheUse();
  void Unbind(uint32_t index);
  void Detach();
  bool HasLostAttachment(const Link& link);
  uint32_t CountBound() const;
  bool HasEndpointToServe() const;
  std::string ModeInUse() const;
  void Report(const std::optional<XdpProblem>& problem);

  const std::string name_;
  const XdpMode mode_;
  const size_t first_thread_;
  Loop& loop_;
  Netlink& netlink_;
  const std::vector<KernelPolicy>& policies_;
  Server& server_;
  const XdpCache cache_;
  Link link_;
  std::vector<SocketAddress> endpoints_;  // Those that the program has.
  // Loaded once, so that its counters outlive an attachment.
  std::unique_ptr<XdpProgram> program_;
  std::unique_ptr<NextHops> next_hops_;
  std::deque<Queue> queues_;
  XdpKernelCounts closed_counts_;  // Of sockets that were closed.
  // A failed attempt may disturb the card, so attempts become rarer while the link stays the same.
  std::optional<XdpProblem> failure_;
  uint64_t retry_at_ms_ = 0, retry_delay_ms_ = 0;
  uint64_t attached_ms_ = 0;
  bool waiting_for_queue_ = false;
  XdpProblem problem_;
  std::string cache_problem_;  // The reason that the cache was last told.
  std::string logged_mode_ = kXdpFallback;
};

}  // namespace pharos::dns
