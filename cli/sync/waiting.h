// How the sync's threads pause, retry and stop.
#pragma once

#include <algorithm>
#include <condition_variable>
#include <stop_token>
#include <string>

#include "absl/status/status.h"
#include "absl/time/time.h"
#include "base/boot_time.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/random.h"

namespace pharos::agent::k8s {

// False if a stop was requested.
inline bool Pause(const std::stop_token& stop, absl::Duration duration) {
  Mutex mutex;
  const MutexLock lock(mutex);
  std::condition_variable_any().wait_for(mutex, stop, absl::ToChronoNanoseconds(duration),
                                         [] { return false; });
  return !stop.stop_requested();
}

// Exponential backoff with jitter. It starts over after a period without failures.
class Backoff {
 public:
  // Logs a failure, but the same kind only once a minute.
  void Log(const std::string& what, const absl::Status& failure) {
    if (failure.code() == logged_code_ && SinceBoot() - logged_ < absl::Minutes(1)) return;
    logged_code_ = failure.code();
    logged_ = SinceBoot();
    PHAROS_LOG(kWarn, "sync", "%s failed, retrying: error=%s", what, failure.message());
  }

  bool Wait(const std::stop_token& stop) {
    if (SinceBoot() - resumed_ > 2 * kLongest) next_ = kShortest;
    const absl::Duration pause = next_ - next_ * static_cast<int>(SecureRandomU64() % 25) / 100;
    next_ = std::min(2 * next_, kLongest);
    resumed_ = SinceBoot() + pause;
    return Pause(stop, pause);
  }

 private:
  static constexpr absl::Duration kShortest = absl::Milliseconds(250), kLongest = absl::Seconds(5);

  absl::Duration next_ = kShortest, resumed_, logged_;
  absl::StatusCode logged_code_ = absl::StatusCode::kOk;
};

}  // namespace pharos::agent::k8s
