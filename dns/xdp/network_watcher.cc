#include "dns/xdp/network_watcher.h"

#include <utility>

#include "base/check.h"

namespace pharos::dns {

NetworkWatcher::NetworkWatcher(uv_loop_t* loop, Netlink& netlink,
                               std::function<void(const NetworkChanges&)> on_changes)
    : netlink_(netlink), on_changes_(std::move(on_changes)) {
  for (const int descriptor : netlink.ChangesDescriptors()) {
    const auto init = [&](uv_poll_t* poll) { return uv_poll_init(loop, poll, descriptor); };
    CHECK(polls_.emplace_back().Open(this, init) == 0);
    Wait(polls_.back().get());
  }
}

void NetworkWatcher::Wait(uv_poll_t* socket) {
  CHECK(uv_poll_start(socket, UV_READABLE, [](uv_poll_t* poll, int error, int) {
          const NetworkWatcher& self = *static_cast<NetworkWatcher*>(poll->data);
          self.on_changes_(self.netlink_.TakeChanges());
          // An overflow of the socket is an error, after which libuv has stopped polling.
          if (error != 0) Wait(poll);
        }) == 0);
}

}  // namespace pharos::dns
