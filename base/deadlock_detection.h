// Abseil's check of the order in which mutexes are locked.
#pragma once

#include "absl/synchronization/mutex.h"

namespace pharos {

// Debian builds Abseil with the check on. It takes a global lock for every absl::Mutex that is
// locked, and time that grows with their number. gRPC has several for each connection.
inline void DisableDeadlockDetection() {
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}

}  // namespace pharos
