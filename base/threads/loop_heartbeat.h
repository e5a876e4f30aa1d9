// Lets other threads tell whether a loop still runs its callbacks.
#pragma once

#include <optional>

#include "base/mutex.h"
#include "base/threads/loop.h"
#include "base/times.h"

namespace pharos {

// Created and stopped on another thread than the loop's, while the loop runs.
class LoopHeartbeat {
 public:
  explicit LoopHeartbeat(Loop& loop) : loop_(loop) {
    loop_.PostAndWait([this] {
      timer_.emplace(loop_.uv());
      Beat();
    });
  }
  void Stop() {
    loop_.PostAndWait([this] { timer_.reset(); });
  }

  // Any thread. Up to a second while the loop runs.
  absl::Duration age() const {
    const MutexLock lock(mutex_);
    return MonotonicTime::Now() - last_;
  }

 private:
  void Beat() {
    timer_->AtNextSecond([this] { Beat(); });
    const MutexLock lock(mutex_);
    last_ = MonotonicTime::Now();
  }

  Loop& loop_;
  std::optional<LoopTimer> timer_;
  mutable Mutex mutex_;
  MonotonicTime last_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos
