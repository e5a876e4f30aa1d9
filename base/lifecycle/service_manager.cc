#include "base/lifecycle/service_manager.h"

#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdlib>
#include <system_error>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "base/files/file.h"
#include "base/log/log.h"
#include "base/sockets/socket.h"

namespace pharos {
namespace {

// Signs of life come this often in the time that systemd waits for one.
constexpr int kSignsInWatchdog = 3;

std::string TakeVariable(const char* name) {
  const char* const value = std::getenv(name);
  std::string taken = value == nullptr ? "" : value;
  unsetenv(name);
  return taken;
}

}  // namespace

bool HasSystemd() { return Exists("/run/systemd/system"); }

ServiceManager ServiceManager::FromEnvironment() {
  std::string socket = TakeVariable("NOTIFY_SOCKET");
  const std::string given = TakeVariable("WATCHDOG_USEC"), pid = TakeVariable("WATCHDOG_PID");
  int64_t watchdog_us = 0;
  const bool ours = pid.empty() || pid == absl::StrCat(getpid());
  if (!ours || !absl::SimpleAtoi(given, &watchdog_us) || watchdog_us < 0) watchdog_us = 0;
  return {std::move(socket), absl::Microseconds(watchdog_us)};
}

ServiceManager::ServiceManager(std::string socket, absl::Duration watchdog)
    : socket_(std::move(socket)), watchdog_(watchdog) {
  if (socket_.empty() || socket_[0] == '/' || socket_[0] == '@') return;
  PHAROS_LOG(kWarn, "agent",
             "NOTIFY_SOCKET is \"%s\", so no notifications are sent; expected a path or @NAME",
             socket_);
  socket_.clear();
}

absl::Duration ServiceManager::alive_interval() const {
  if (socket_.empty() || watchdog_ <= absl::ZeroDuration()) return absl::InfiniteDuration();
  return watchdog_ / kSignsInWatchdog;
}

void ServiceManager::Ready() { Tell("READY=1"); }

void ServiceManager::Reloading() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC, &now);
  const int64_t now_us = absl::ToInt64Microseconds(absl::DurationFromTimespec(now));
  Tell(absl::StrCat("RELOADING=1\nMONOTONIC_USEC=", now_us));
}

void ServiceManager::Stopping() { Tell("STOPPING=1"); }

void ServiceManager::StillAlive() { Tell("WATCHDOG=1"); }

void ServiceManager::ExtendWatchdog(absl::Duration by) {
  if (watchdog_ <= absl::ZeroDuration()) return;
  Tell(absl::StrCat("WATCHDOG_USEC=", absl::ToInt64Microseconds(watchdog_ + by)));
}

void ServiceManager::SetStatus(std::string_view status) {
  if (status == status_) return;
  status_ = status;
  std::string line = absl::StrCat("STATUS=", status_);
  std::replace(line.begin(), line.end(), '\n', ' ');
  Tell(line);
}

void ServiceManager::Tell(std::string_view state) const {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  if (socket_.empty() || socket_.size() >= sizeof address.sun_path) return;
  std::copy(socket_.begin(), socket_.end(), address.sun_path);
  if (socket_[0] == '@') address.sun_path[0] = '\0';
  const auto length = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + socket_.size());
  const Socket socket(::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0));
  if (socket.fd() >= 0 && sendto(socket.fd(), state.data(), state.size(), MSG_NOSIGNAL,
                                 reinterpret_cast<const sockaddr*>(&address), length) >= 0) {
    return;
  }
  PHAROS_LOG(kWarn, "agent", "Cannot notify the service manager: socket=%s state=\"%s\": %s",
             socket_, state, std::generic_category().message(errno));
}

}  // namespace pharos
