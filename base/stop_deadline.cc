#include "base/stop_deadline.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include <thread>

#include "absl/time/clock.h"
#include "base/standard_output.h"
#include "base/timeout_factor.h"

namespace pharos {
namespace {

[[noreturn]] void EndOverdueProcess() {
  alarm(1);  // The output may be what hangs.
  WriteToStandardOutput("==> The agent did not stop in time and is exiting now. Check its disk\n");
  _exit(1);
}

}  // namespace

void EndIfStopSignalIsIgnored() {
  sigset_t stops;
  sigemptyset(&stops);
  sigaddset(&stops, SIGINT);
  sigaddset(&stops, SIGTERM);
  const int descriptor = signalfd(-1, &stops, SFD_CLOEXEC);
  if (descriptor < 0) return;
  std::thread([descriptor] {
    pthread_setname_np(pthread_self(), "stop-signal");
    // It is never read, so the signal stays pending for the main thread.
    pollfd pending = {.fd = descriptor, .events = POLLIN, .revents = 0};
    while (true) {
      if (poll(&pending, 1, -1) <= 0) continue;
      absl::SleepFor(kStopMax * TimeoutFactor());
      if (poll(&pending, 1, 0) > 0) EndOverdueProcess();
    }
  }).detach();
}

void EndIfStopTakesTooLong() {
  std::thread([] {
    pthread_setname_np(pthread_self(), "stop-deadline");
    absl::SleepFor(kStopMax * TimeoutFactor());
    EndOverdueProcess();
  }).detach();
}

}  // namespace pharos
