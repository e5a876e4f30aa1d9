// Polls, for a command that has nothing else to do meanwhile.
#pragma once

#include <functional>

#include "absl/status/status.h"
#include "base/times.h"

namespace pharos::agent {

// Calls `attempt` until it returns OK or FailedPrecondition, or the time is up. Returns its last
// result. A short `pause` between the attempts grows.
inline absl::Status WaitFor(absl::Duration limit, const std::function<absl::Status()>& attempt,
                            absl::Duration pause = absl::Milliseconds(5)) {
  const MonotonicTime deadline = MonotonicTime::Now() + limit;
  for (;; pause *= pause < absl::Milliseconds(100) ? 2 : 1) {
    absl::Status status = attempt();
    if (status.ok() || absl::IsFailedPrecondition(status) || MonotonicTime::Now() >= deadline)
      return status;
    absl::SleepFor(pause);
  }
}

}  // namespace pharos::agent
