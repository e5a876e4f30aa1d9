// Unix sockets that this agent listens on, and who may use them (unix_sockets in the
// configuration).
#pragma once

#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/socket.h"
#include "http/server/server.h"

namespace pharos::http {

// Makes room for a socket: that of a process which has ended is removed, anything else is not.
absl::Status ClearUnixPath(const std::string& path);

// A socket bound to a path that was cleared, non-blocking, with its owner. Whoever has it removes
// the file.
absl::StatusOr<Socket> BindUnixSocket(const std::string& path, const UnixSocketOptions& options);

// InvalidArgument for a user, group or mode that is none; PermissionDenied where this process may
// not give the socket away.
absl::Status SetOwner(const std::string& path, const UnixSocketOptions& options);

}  // namespace pharos::http
