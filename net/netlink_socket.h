// Sockets for talking to the kernel through libnl.
#pragma once

#include <netlink/socket.h>

#include <initializer_list>

#include "absl/status/statusor.h"
#include "base/owned.h"

namespace pharos::net {

using NetlinkSocket = OwnedPtr<nl_sock, nl_socket_free>;

// `code` is one of libnl's, which are negative.
absl::Status NetlinkError(int code);

// Without `groups`, a blocking socket for requests. With them, a nonblocking one that receives
// their notifications. Unimplemented if the kernel lacks the protocol.
absl::StatusOr<NetlinkSocket> OpenNetlink(int protocol, std::initializer_list<int> groups = {});

}  // namespace pharos::net
