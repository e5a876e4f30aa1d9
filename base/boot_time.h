// The time since boot, for deadlines that must also pass while the machine is suspended. Unlike
// MonotonicTime, it means the same in every process.
#pragma once

#include <ctime>

#include "absl/time/time.h"

namespace pharos {

inline absl::Duration SinceBoot() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return absl::DurationFromTimespec(now);
}

}  // namespace pharos
