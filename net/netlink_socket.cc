#include "net/netlink_socket.h"

#include <netlink/netlink.h>

#include "absl/strings/str_cat.h"
#include "base/check.h"

namespace pharos::net {

absl::Status NetlinkError(int error) {
  const std::string message = absl::StrCat("netlink: ", nl_geterror(error));
  if (error == -NLE_PROTO_MISMATCH) return absl::UnimplementedError(message);
  return error == -NLE_NODEV ? absl::NotFoundError(message) : absl::UnavailableError(message);
}

absl::StatusOr<NetlinkSocket> OpenNetlink(int protocol, std::initializer_list<int> groups) {
  constexpr int kNotificationBufferBytes = 1 << 20;
  NetlinkSocket socket(nl_socket_alloc());
  CHECK(socket != nullptr);
  nl_socket_disable_auto_ack(socket.get());
  nl_socket_disable_seq_check(socket.get());
  int error = nl_connect(socket.get(), protocol);
  for (const int group : groups) {
    if (error >= 0) error = nl_socket_add_membership(socket.get(), group);
  }
  if (error >= 0 && groups.size() > 0) {
    nl_socket_set_buffer_size(socket.get(), kNotificationBufferBytes, 0);
    error = nl_socket_set_nonblocking(socket.get());
  }
  if (error < 0) return NetlinkError(error);
  return socket;
}

}  // namespace pharos::net
