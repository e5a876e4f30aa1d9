#include "dns/xdp/network_watcher.h"

#include <utility>

#include "base/check.h"
#include "base/threads/poll_readable.h"

namespace pharos::dns {

NetworkWatcher::NetworkWatcher(uv_loop_t* loop, Netlink& netlink,
                               std::function<void(const NetworkChanges&)> on_changes)
    : netlink_(netlink), on_changes_(std::move(on_changes)) {
  for (const int descriptor : netlink.ChangesDescriptors()) {
    const auto init = [&](uv_poll_t* poll) { return uv_poll_init(loop, poll, descriptor); };
    CHECK(polls_.emplace_back().Open(this, init) == 0);
    PollReadable<NetworkWatcher, &NetworkWatcher::Read>(polls_.back().get());
  }
}

void NetworkWatcher::Read() { on_changes_(netlink_.TakeChanges()); }

}  // namespace pharos::dns
