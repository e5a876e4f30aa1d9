#include "agent/listen/network_watch.h"

#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include <utility>

#include "base/check.h"

namespace pharos::agent {
namespace {

// Notifications come in bursts; the interfaces are read once for all of them.
constexpr absl::Duration kNetworkSettleTime = absl::Milliseconds(20);
constexpr absl::Duration kNetworkPollInterval = absl::Seconds(2);

}  // namespace

NetworkWatch::NetworkWatch() {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    Subscribe();
    if (poll_ == nullptr) timer_->Every(kNetworkPollInterval, [this] { Read(); });
    Read();
  });
}

void NetworkWatch::Stop() {
  if (std::exchange(stopped_, true)) return;
  loop_.PostAndWait([this] {
    timer_.reset();
    if (poll_ == nullptr) return;
    uv_close(reinterpret_cast<uv_handle_t*>(poll_),
             [](uv_handle_t* poll) { delete reinterpret_cast<uv_poll_t*>(poll); });
  });
  loop_.Stop();
}

void NetworkWatch::Subscribe() {
  notifications_ =
      Socket(socket(AF_NETLINK, SOCK_RAW | SOCK_NONBLOCK | SOCK_CLOEXEC, NETLINK_ROUTE));
  const int fd = notifications_.fd();
  sockaddr_nl address{};
  address.nl_family = AF_NETLINK;
  address.nl_groups = RTMGRP_LINK | RTMGRP_IPV4_IFADDR | RTMGRP_IPV6_IFADDR;
  if (fd < 0 || bind(fd, reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) return;
  // What a notification says is not read, so it does not matter if some are dropped.
  const int on = 1;
  if (setsockopt(fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, &on, sizeof on) != 0) return;
  poll_ = new uv_poll_t;
  CHECK(uv_poll_init(loop_.uv(), poll_, fd) == 0);
  poll_->data = this;
  CHECK(uv_poll_start(poll_, UV_READABLE, [](uv_poll_t* poll, int, int) {
          static_cast<NetworkWatch*>(poll->data)->OnNotification();
        }) == 0);
}

void NetworkWatch::OnNotification() {
  char ignored = 0;
  while (recv(notifications_.fd(), &ignored, sizeof ignored, 0) > 0) {
  }
  if (!std::exchange(read_is_due_, true)) timer_->Once(kNetworkSettleTime, [this] { Read(); });
}

void NetworkWatch::Read() {
  read_is_due_ = false;
  absl::StatusOr<InterfaceList> interfaces = ReadInterfaceAddresses();
  if (interfaces.ok()) interfaces_ = *std::move(interfaces);
  changed_.Emit();
}

}  // namespace pharos::agent
