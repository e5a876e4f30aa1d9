#include "cli/process_one.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pharos::agent {
namespace {

// As a shell reports a process that a signal has ended.
constexpr int kSignaledStatus = 128;

[[noreturn]] void Supervise(pid_t child, const sigset_t& signals) {
  while (true) {
    siginfo_t info{};
    const int number = sigwaitinfo(&signals, &info);
    // A terminal signals the whole group, and a second SIGINT would end the agent at once.
    if (number > 0 && number != SIGCHLD && info.si_code != SI_KERNEL) kill(child, number);
    int status = 0;
    for (pid_t ended = 0; (ended = waitpid(-1, &status, WNOHANG)) > 0;) {
      if (ended != child) continue;
      _exit(WIFEXITED(status) ? WEXITSTATUS(status) : kSignaledStatus + WTERMSIG(status));
    }
  }
}

}  // namespace

void ForkIfProcessOne() {
  if (getpid() != 1) return;
  sigset_t all, before;
  sigfillset(&all);
  sigprocmask(SIG_BLOCK, &all, &before);
  // If this fails, the agent runs as process 1 itself.
  if (const pid_t child = fork(); child > 0) Supervise(child, all);
  sigprocmask(SIG_SETMASK, &before, nullptr);
}

}  // namespace pharos::agent
