// Calls a function on a loop when Netlink has changes. One thread.
#pragma once

#include <uv.h>

#include <deque>
#include <functional>

#include "base/threads/uv_handle.h"
#include "dns/xdp/netlink.h"

namespace pharos::dns {

class NetworkWatcher {
 public:
  // Borrows `netlink`.
  NetworkWatcher(uv_loop_t* loop, Netlink& netlink,
                 std::function<void(const NetworkChanges&)> on_changes);

 private:
  void Read();

  Netlink& netlink_;
  const std::function<void(const NetworkChanges&)> on_changes_;
  std::deque<UvHandle<uv_poll_t>> polls_;
};

}  // namespace pharos::dns
