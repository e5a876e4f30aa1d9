// What systemd wants to know of a service of Type=notify (sd_notify(3)): messages to the socket
// that it names in the environment. Without one, nothing is said.
#pragma once

#include <string>
#include <string_view>

#include "absl/time/time.h"

namespace pharos {

// Whether systemd has booted this machine; see sd_booted(3).
bool HasSystemd();

// One thread.
class ServiceManager {
 public:
  // Reads NOTIFY_SOCKET, WATCHDOG_USEC and WATCHDOG_PID, and removes them from the environment, as
  // they are not for the processes that this one starts. Before any other thread begins.
  static ServiceManager FromEnvironment();
  // `socket`: a path, or the name of an abstract socket behind an `@`; empty: none.
  // `watchdog`: after so long without a sign of life the service is killed; zero: never.
  ServiceManager(std::string socket, absl::Duration watchdog);

  bool present() const { return !socket_.empty(); }
  // How often StillAlive is to be called; InfiniteDuration: nobody waits for it.
  absl::Duration alive_interval() const;

  void Ready();
  void Reloading();  // Ready follows.
  void Stopping();
  void StillAlive();
  // Adds to the configured watchdog timeout, until the next call.
  void ExtendWatchdog(absl::Duration by);
  // One line for `systemctl status`.
  void SetStatus(std::string_view status);

 private:
  void Tell(std::string_view state) const;

  std::string socket_;
  absl::Duration watchdog_;
  std::string status_;
};

}  // namespace pharos
