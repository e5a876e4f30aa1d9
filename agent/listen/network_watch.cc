#include "agent/listen/network_watch.h"

#include <linux/netlink.h>
#include <linux/rtnetlink.h>
#include <sys/socket.h>

#include <utility>

#include "base/threads/poll_readable.h"

namespace pharos::agent {
namespace {

// Notifications come in bursts; the interfaces are read once for all of them.
constexpr absl::Duration kNetworkSettleTime = absl::Milliseconds(20);
constexpr absl::Duration kNetworkPollInterval = absl::Seconds(2);

}  // namespace

NetworkWatch::NetworkWatch(Loop& loop) : loop_(loop) {
  loop_.PostAndWait([this] {
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    Subscribe();
    if (!poll_) timer_->Every(kNetworkPollInterval, [this] { Read(); });
    Read();
  });
}

void NetworkWatch::Stop() {
  loop_.PostAndWait([this] {
    timer_.reset();
    poll_.Close();
  });
}

void NetworkWatch::Subscribe() {
  auto opened =
      net::OpenNetlink(NETLINK_ROUTE, {RTNLGRP_LINK, RTNLGRP_IPV4_IFADDR, RTNLGRP_IPV6_IFADDR});
  if (!opened.ok()) return;
  notifications_ = *std::move(opened);
  const int fd = nl_socket_get_fd(notifications_.get());
  // What a notification says is not read, so it does not matter if some are dropped.
  const int on = 1;
  if (setsockopt(fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, &on, sizeof on) != 0) return;
  poll_.Init(this, uv_poll_init, loop_.uv(), fd);
  PollReadable<NetworkWatch, &NetworkWatch::OnNotification>(poll_.get());
}

void NetworkWatch::OnNotification() {
  char ignored = 0;
  while (recv(nl_socket_get_fd(notifications_.get()), &ignored, sizeof ignored, 0) > 0) {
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
