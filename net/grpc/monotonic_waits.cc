// Makes gRPC's timers independent of the wall clock. They wait through Abseil, which gives futex(2)
// a wall clock deadline, so a step back would stop all reconnects, deadlines and keepalives for as
// long as the step (grpc/grpc#32176). Neither library has an option for it, so syscall(2) is
// wrapped.

#include <dlfcn.h>
#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdarg>

#include <algorithm>
#include <atomic>
#include "base/times.h"

// NOLINTBEGIN(bugprone-reserved-identifier,readability-*,performance-no-int-to-ptr): libc's
// interface.
#ifdef PHAROS_STATIC
extern "C" long __real_syscall(long number, ...);
extern "C" long __wrap_syscall(long number, ...) noexcept {
  const auto real = __real_syscall;
#else
// Weak, because TSan builds have their own. Like libc's, it reads six arguments whatever was
// passed.
extern "C" [[gnu::weak, gnu::visibility("default"), gnu::no_sanitize_address]] long syscall(
    long number, ...) noexcept {
  // Not a guarded static: the guard itself may wait through this function.
  static constinit std::atomic<void*> found = nullptr;
  if (found == nullptr) found = dlsym(RTLD_NEXT, "syscall");
  const auto real = reinterpret_cast<long (*)(long, ...)>(found.load());
#endif
  long given[6];
  va_list arguments;
  va_start(arguments, number);
  for (long& each : given) each = va_arg(arguments, long);
  va_end(arguments);
  timespec deadline;
  if (number == SYS_futex && (given[1] & FUTEX_CLOCK_REALTIME) != 0 && given[3] != 0 &&
      (static_cast<int>(given[1]) & FUTEX_CMD_MASK) == FUTEX_WAIT_BITSET) {
    const absl::Time date = absl::TimeFromTimespec(*reinterpret_cast<timespec*>(given[3]));
    // The deadline came from the kernel's clock or from Abseil's, which follows a step up to two
    // seconds late. Going by the later one can only end the wait early.
    clock_gettime(CLOCK_REALTIME, &deadline);
    const absl::Time now =
        std::max(absl::TimeFromTimespec(deadline), pharos::WallTime::Now().date());
    const absl::Duration left = std::max(date - now, absl::ZeroDuration());
    clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline = absl::ToTimespec(absl::DurationFromTimespec(deadline) + left);
    given[1] &= ~FUTEX_CLOCK_REALTIME;
    given[3] = reinterpret_cast<long>(&deadline);
  }
  return real(number, given[0], given[1], given[2], given[3], given[4], given[5]);
}
// NOLINTEND(bugprone-reserved-identifier,readability-*,performance-no-int-to-ptr)
