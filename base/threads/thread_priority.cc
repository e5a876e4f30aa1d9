#include "base/threads/thread_priority.h"

#include <linux/sched.h>
#include <sched.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstdint>

namespace pharos {
namespace {

constexpr uint64_t kTimeSliceNs = 100'000;  // The shortest that the kernel grants.
constexpr uint64_t kLongTimeSliceNs = 10'000'000;
constexpr int kNiceSteps = 10;

// The argument of sched_setattr(2), which glibc declares only since 2.41.
struct SchedulingAttributes {
  uint32_t size = sizeof(SchedulingAttributes);
  uint32_t policy = SCHED_OTHER;
  uint64_t flags = SCHED_FLAG_RESET_ON_FORK;
  int32_t nice = 0;
  uint32_t priority = 0;
  uint64_t runtime_ns = kTimeSliceNs;
  uint64_t deadline_ns = 0, period_ns = 0;
};

// An agent without DNS makes no such call, which its system call filter may forbid.
std::atomic<bool> has_long_slices = false;

// 0 is the kernel's default.
void SetTimeSlice(uint64_t nanoseconds) {
  if (sched_getscheduler(0) != SCHED_OTHER) return;
  const SchedulingAttributes attributes{
      .flags = 0, .nice = getpriority(PRIO_PROCESS, 0), .runtime_ns = nanoseconds};
  syscall(SYS_sched_setattr, 0, &attributes, 0);
}

}  // namespace

void PreferThisThread() {
  if (sched_getscheduler(0) != SCHED_OTHER) return;
  const int nice = getpriority(PRIO_PROCESS, 0);
  for (int wanted = std::max(nice - kNiceSteps, PRIO_MIN); wanted <= nice; ++wanted) {
    const SchedulingAttributes attributes{.nice = wanted};
    if (syscall(SYS_sched_setattr, 0, &attributes, 0) == 0) return;
  }
}

void UseLongTimeSlices() {
  has_long_slices = true;
  SetTimeSlice(kLongTimeSliceNs);
}

void UseDefaultTimeSlice() {
  if (has_long_slices) SetTimeSlice(0);
}

}  // namespace pharos
