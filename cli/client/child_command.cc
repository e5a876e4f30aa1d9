#include "cli/client/child_command.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>

#include "absl/strings/str_format.h"
#include "agent/checks/children.h"
#include "base/machine/child_process.h"

namespace pharos::agent {
namespace {

constexpr int kPassedOn[] = {SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2};

// Returns the child's status as waitpid(2) gives it, and in `ended_by` a signal that came
// meanwhile.
int WaitForChild(pid_t child, const sigset_t& awaited, int& ended_by) {
  int status = 0;
  while (waitpid(child, &status, WNOHANG) != child) {
    int signal = 0;
    if (sigwait(&awaited, &signal) != 0 || signal == SIGCHLD) continue;
    ended_by = signal;
    kill(-child, signal);
  }
  return status;
}

}  // namespace

absl::StatusOr<int> RunChildCommand(const std::vector<std::string>& args,
                                    const std::string& input) {
  const int input_fd = MakeInputFile(input);
  if (input_fd < 0) {
    return absl::UnavailableError(absl::StrFormat(
        "cannot allocate memory for the command's input: %s", std::strerror(errno)));
  }
  // Blocked before the child is there, so that none is missed.
  sigset_t awaited, before;
  sigemptyset(&awaited);
  sigaddset(&awaited, SIGCHLD);
  for (const int passed_on : kPassedOn) sigaddset(&awaited, passed_on);
  pthread_sigmask(SIG_BLOCK, &awaited, &before);
  const absl::StatusOr<pid_t> child = StartChildCommand(args, input_fd, before);
  close(input_fd);
  int status = 0, ended_by = 0;
  if (child.ok()) status = WaitForChild(*child, awaited, ended_by);
  pthread_sigmask(SIG_SETMASK, &before, nullptr);
  if (ended_by != 0) raise(ended_by);
  if (!child.ok()) return child.status();
  return ExitStatusOf(status);
}

absl::StatusOr<pid_t> StartChildCommand(const std::vector<std::string>& args, int input_fd,
                                        const sigset_t& mask, pid_t group) {
  pid_t child = -1;
  const int error =
      Spawn(args, {.input = input_fd, .group = group, .user_signal_mask = &mask}, child);
  if (error == 0) return child;
  return absl::UnavailableError(
      absl::StrFormat("cannot run \"%s\": %s", args[0], std::strerror(error)));
}

int ExitStatusOf(int wait_status) {
  return WIFEXITED(wait_status) ? WEXITSTATUS(wait_status) : 128 + WTERMSIG(wait_status);
}

}  // namespace pharos::agent
