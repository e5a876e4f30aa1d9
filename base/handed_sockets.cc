#include "base/handed_sockets.h"

#include <fcntl.h>
#include <linux/close_range.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_split.h"
#include "absl/strings/strip.h"
#include "base/process_arguments.h"

namespace pharos {
namespace {

constexpr char kVariable[] = "PHAROS_SOCKETS";
constexpr int kFirstOther = 3;  // Behind standard input, output and error.

int TypeOf(const Socket& socket) {
  int type = 0;
  socklen_t size = sizeof type;
  return getsockopt(socket.fd(), SOL_SOCKET, SO_TYPE, &type, &size) == 0 ? type : 0;
}

bool Fits(const Socket& socket, Transport transport, const SocketAddress& address) {
  return TypeOf(socket) == (transport == Transport::kUdp ? SOCK_DGRAM : SOCK_STREAM) &&
         BoundAddress(socket) == address;
}

std::string InstalledProgram() {
  std::error_code failed;
  const std::string link = std::filesystem::read_symlink("/proc/self/exe", failed).string();
  return std::string(absl::StripSuffix(link, " (deleted)"));
}

}  // namespace

HandedSockets HandedSockets::FromEnvironment() {
  HandedSockets handed;
  const char* const value = std::getenv(kVariable);
  const std::string named = value == nullptr ? "" : value;
  unsetenv(kVariable);
  for (const auto text : absl::StrSplit(named, ',', absl::SkipEmpty())) {
    int fd = -1;
    if (!absl::SimpleAtoi(text, &fd) || fd < kFirstOther) continue;
    // Nobody else may have put another file there.
    if (fcntl(fd, F_SETFD, FD_CLOEXEC) == 0) handed.sockets_.emplace_back(fd);
  }
  return handed;
}

void HandedSockets::Add(int fd) {
  const int copy = fcntl(fd, F_DUPFD_CLOEXEC, kFirstOther);
  if (copy >= 0) sockets_.emplace_back(copy);
}

std::optional<Socket> HandedSockets::Take(Transport transport, const SocketAddress& address) {
  return TakeIf([&](const Socket& socket) { return Fits(socket, transport, address); });
}

std::optional<Socket> HandedSockets::TakeChannel() {
  return TakeIf([](const Socket& socket) { return TypeOf(socket) == SOCK_SEQPACKET; });
}

std::optional<Socket> HandedSockets::TakeIf(absl::FunctionRef<bool(const Socket&)> fits) {
  const auto found = std::find_if(sockets_.begin(), sockets_.end(), fits);
  if (found == sockets_.end()) return std::nullopt;
  Socket taken = std::move(*found);
  sockets_.erase(found);
  return taken;
}

bool HandedSockets::Has(Transport transport, const SocketAddress& address) const {
  return std::any_of(sockets_.begin(), sockets_.end(),
                     [&](const Socket& socket) { return Fits(socket, transport, address); });
}

bool HandedSockets::HasPort(Transport transport, uint16_t port) const {
  return std::ranges::any_of(sockets_, [&](const Socket& socket) {
    return Fits(socket, transport, {.ip = BoundAddress(socket).ip, .port = port});
  });
}

absl::Status HandedSockets::CheckProgram() {
  const std::string program = InstalledProgram();
  if (faccessat(AT_FDCWD, program.c_str(), X_OK, AT_EACCESS) == 0) return absl::OkStatus();
  return absl::ErrnoToStatus(errno, "cannot run " + program);
}

absl::Status HandedSockets::ReplaceProcess() {
  const std::string program = InstalledProgram();
  std::vector<std::string> arguments = ProcessArguments();
  std::vector<char*> argv;
  argv.reserve(arguments.size() + 1);
  for (std::string& argument : arguments) argv.push_back(argument.data());
  argv.push_back(nullptr);
  std::vector<int> kept;
  syscall(SYS_close_range, kFirstOther, ~0U, CLOSE_RANGE_CLOEXEC);
  for (const Socket& socket : sockets_) {
    fcntl(socket.fd(), F_SETFD, 0);
    kept.push_back(socket.fd());
  }
  setenv(kVariable, absl::StrJoin(kept, ",").c_str(), 1);
  execv(program.c_str(), argv.data());
  return absl::InternalError(absl::StrCat(program, ": ", std::generic_category().message(errno)));
}

}  // namespace pharos
