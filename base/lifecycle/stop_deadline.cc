#include "base/lifecycle/stop_deadline.h"

#include <signal.h>
#include <unistd.h>

#include "base/lifecycle/timeout_factor.h"
#include "base/log/standard_output.h"

namespace pharos {
namespace {

constexpr absl::Duration kSignalPoll = absl::Milliseconds(100);

[[noreturn]] void EndOverdueProcess() {
  alarm(1);  // The output may be what hangs.
  WriteToStandardOutput("==> The agent did not stop in time and is exiting now. Check its disk\n");
  _exit(1);
}

}  // namespace

bool IsStopSignalPending() {
  sigset_t pending;
  sigpending(&pending);
  return sigismember(&pending, SIGINT) == 1 || sigismember(&pending, SIGTERM) == 1;
}

void StopSignalWatch::PollLater() {
  const auto poll = [this] {
    if (!IsStopSignalPending()) return PollLater();
    timer_.Post(EndOverdueProcess, kStopMax * TimeoutFactor());
  };
  timer_.Post(poll, kSignalPoll);
}

void EndAtNextStopSignal(const std::string& pid_file) {
  const auto poll = [pid_file] {
    if (!IsStopSignalPending()) return EndAtNextStopSignal(pid_file);
    if (!pid_file.empty()) unlink(pid_file.c_str());
    _exit(1);
  };
  RunInPool(poll, kSignalPoll);
}

void EndIfStopTakesTooLong() { RunInPool(EndOverdueProcess, kStopMax * TimeoutFactor()); }

}  // namespace pharos
