// Runs a command that must not outlive a deadline or this process, even if this process is killed
// or frozen.
//
// A second process, the supervisor, is the command's parent and adopts its orphans. "The command"
// below includes all its descendants, except daemons: orphans that have a session of their own.
// With a controlling terminal, the command runs in our process group, so job control treats both as
// one job; otherwise it gets its own.
#pragma once

#include <signal.h>
#include <sys/types.h>
#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/sockets/socket.h"

namespace pharos::agent {

// From SIGTERM to SIGKILL.
inline constexpr absl::Duration kStopGrace = absl::Seconds(5);

bool HasControllingTerminal();

// The pauses of a loop that polls. They begin short, so that a short wait ends soon.
class GrowingPauses {
 public:
  absl::Duration Next() { return pause_ = std::min(pause_ + absl::Milliseconds(1), kPauseMax); }

 private:
  static constexpr absl::Duration kPauseMax = absl::Milliseconds(20);
  absl::Duration pause_;
};

class Supervisor {
 public:
  // Forks, so call it before any thread is started. The command gets the current signal mask.
  static absl::StatusOr<std::unique_ptr<Supervisor>> Make(const std::vector<std::string>& command,
                                                          bool passes_stdin);
  Supervisor(pid_t process, Socket socket) : process_(process), socket_(std::move(socket)) {}
  // Stops the command unless it was left, and waits for that.
  ~Supervisor();
  Supervisor(const Supervisor&) = delete;
  Supervisor& operator=(const Supervisor&) = delete;

  // `variables` are NAME=VALUE. Deadlines are times since boot (base/boot_time.h).
  void Start(const std::vector<std::string>& variables, absl::Duration deadline) const;
  void SetDeadline(absl::Duration deadline) const;
  void Signal(int signal) const;
  // The status of waitpid(2) once the command's first process has ended by itself; nullopt until
  // then. DeadlineExceeded if it is being stopped, and Unavailable if it could not be started or
  // the supervisor has died. Does not block.
  std::optional<absl::StatusOr<int>> TakeResult() const;
  // After a status: what the command has started keeps running.
  void Leave() const;

 private:
  const pid_t process_;
  Socket socket_;
};

}  // namespace pharos::agent
