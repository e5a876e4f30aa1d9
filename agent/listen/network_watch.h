// Tells when this machine's interfaces or their addresses change: a VPN connects, a bridge is
// created, a lease is renewed.
#pragma once

#include <uv.h>

#include <functional>
#include <memory>

#include "base/subscription.h"
#include "base/threads/loop.h"
#include "config/addresses/interface_list.h"
#include "net/netlink_socket.h"

namespace pharos::agent {

// Runs on the control loop. Created and stopped on another thread.
class NetworkWatch {
 public:
  explicit NetworkWatch(Loop& loop);
  void Stop();
  NetworkWatch(const NetworkWatch&) = delete;
  NetworkWatch& operator=(const NetworkWatch&) = delete;

  Loop& loop() { return loop_; }
  // On the thread: as they were last read.
  const InterfaceList& interfaces() const { return interfaces_; }
  // Calls `listener` on the thread after each change; it may also be called without one.
  Subscription OnChange(std::function<void()> listener) {
    return changed_.Add(std::move(listener));
  }

 private:
  void Subscribe();
  void OnNotification();
  void Read();

  Loop& loop_;
  Signal<> changed_;
  // Of the thread.
  InterfaceList interfaces_;
  net::NetlinkSocket notifications_;
  UvHandle<uv_poll_t> poll_;  // Null: the kernel sends no notifications, so the timer polls.
  std::unique_ptr<LoopTimer> timer_;
  bool read_is_due_ = false;
};

}  // namespace pharos::agent
