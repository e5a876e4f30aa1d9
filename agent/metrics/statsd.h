// Pushes metrics to a StatsD or DogStatsD collector over UDP or a Unix datagram socket.
#pragma once

#include <sys/socket.h>
#include <uv.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "agent/metrics/families.h"
#include "base/sockets/socket.h"
#include "base/threads/uv_handle.h"
#include "config/config.h"
#include "net/host_lookup.h"

namespace pharos::agent {

// What happened between two readings, as datagrams that need no fragmentation.
std::vector<std::string> StatsdDatagrams(const Families& before, const Families& now,
                                         const StatsdTarget& target);

// On the loop's thread.
class StatsdSender {
 public:
  StatsdSender(uv_loop_t* loop, StatsdTarget target) : loop_(loop), target_(std::move(target)) {}

  // Connects again each time, as a collector may move or restart. Only one interval is queued: what
  // the collector has not accepted by the next call is dropped and counted as a failure.
  void Push(const Families& before, const Families& now);
  uint64_t failures() const { return failures_; }

 private:
  void SendToHost(const HostAddresses& found);
  void SendTo(const sockaddr* address, socklen_t size);
  void SendQueued();
  void Close();
  void Fail(const std::string& why);

  uv_loop_t* const loop_;
  const StatsdTarget target_;
  std::unique_ptr<HostLookup> lookup_;
  std::deque<std::string> queued_;
  Socket socket_;
  UvHandle<uv_poll_t> writable_;  // Closed before the socket.
  uint64_t failures_ = 0;
  bool is_failing_ = false;
};

}  // namespace pharos::agent
