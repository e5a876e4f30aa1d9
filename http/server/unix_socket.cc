#include "http/server/unix_socket.h"

#include <grp.h>
#include <pwd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <cerrno>
#include <optional>
#include <string_view>
#include <system_error>

#include "absl/status/statusor.h"
#include "absl/strings/str_format.h"
#include "base/machine/name_service.h"
#include "base/status_macros.h"
#include "base/text/text.h"

namespace pharos::http {
namespace {

std::string Reason(int error) { return std::generic_category().message(error); }

std::optional<unsigned> ParseNumber(std::string_view text, int base) {
  unsigned number = 0;
  return ParseInteger(text, number, base) ? std::optional(number) : std::nullopt;
}

absl::StatusOr<uid_t> FindUser(const std::string& user) {
  if (user.empty()) return static_cast<uid_t>(-1);
  if (const auto number = ParseNumber(user, 10)) return *number;
  const passwd* found = getpwnam(user.c_str());
  if (found != nullptr) return found->pw_uid;
  if (const auto id = GetentId("passwd", user)) return *id;
  return absl::InvalidArgumentError(
      absl::StrFormat("unix_sockets.user is \"%s\"; expected a user on this machine", user));
}

absl::StatusOr<gid_t> FindGroup(const std::string& name) {
  if (name.empty()) return static_cast<gid_t>(-1);
  if (const auto number = ParseNumber(name, 10)) return *number;
  const group* found = getgrnam(name.c_str());
  if (found != nullptr) return found->gr_gid;
  if (const auto id = GetentId("group", name)) return *id;
  return absl::InvalidArgumentError(
      absl::StrFormat("unix_sockets.group is \"%s\"; expected a group on this machine", name));
}

bool SomebodyAnswers(const std::string& path) {
  const Socket probe(socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  return connect(probe.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0;
}

}  // namespace

absl::Status ClearUnixPath(const std::string& path) {
  if (path.size() >= sizeof(sockaddr_un::sun_path)) {
    return absl::InvalidArgumentError(
        absl::StrFormat("unix socket path %s is %d bytes long; expected at most %d", path,
                        path.size(), sizeof(sockaddr_un::sun_path) - 1));
  }
  struct stat found {};
  if (lstat(path.c_str(), &found) != 0) return absl::OkStatus();
  if (!S_ISSOCK(found.st_mode)) {
    return absl::AlreadyExistsError(absl::StrFormat(
        "cannot listen on unix socket %s: the path exists and is not a socket", path));
  }
  if (SomebodyAnswers(path)) {
    return absl::UnavailableError(
        absl::StrFormat("cannot listen on unix socket %s: address already in use", path));
  }
  unlink(path.c_str());
  return absl::OkStatus();
}

absl::Status SetOwner(const std::string& path, const UnixSocketOptions& options) {
  ASSIGN_OR_RETURN(const uid_t user, FindUser(options.user));
  ASSIGN_OR_RETURN(const gid_t group, FindGroup(options.group));
  // Without either there is nothing to change, and a sandbox may forbid to try.
  const bool has_owner = !options.user.empty() || !options.group.empty();
  if (has_owner && chown(path.c_str(), user, group) != 0) {
    return absl::PermissionDeniedError(absl::StrFormat(
        "cannot set the owner and group of unix socket %s: %s", path, Reason(errno)));
  }
  if (options.mode.empty()) return absl::OkStatus();
  const auto mode = ParseNumber(options.mode, 8);
  if (!mode || *mode > 0777) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "unix_sockets.mode is \"%s\"; expected an octal number such as 0660", options.mode));
  }
  if (chmod(path.c_str(), *mode) != 0) {
    return absl::PermissionDeniedError(
        absl::StrFormat("cannot set the mode of unix socket %s: %s", path, Reason(errno)));
  }
  return absl::OkStatus();
}

absl::StatusOr<Socket> BindUnixSocket(const std::string& path, const UnixSocketOptions& options) {
  RETURN_IF_ERROR(ClearUnixPath(path));
  Socket bound(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  if (bind(bound.fd(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0) {
    return absl::UnavailableError(
        absl::StrFormat("cannot listen on unix socket %s: %s", path, Reason(errno)));
  }
  RETURN_IF_ERROR(SetOwner(path, options));
  return bound;
}

}  // namespace pharos::http
