// Writes to a descriptor without waiting for its reader. Any thread.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <thread>

#include "absl/time/time.h"
#include "base/mutex.h"

namespace pharos {

// The descriptor stays blocking, as other processes share that flag.
class QueuedOutput {
 public:
  // `descriptor` is borrowed.
  QueuedOutput(int descriptor, size_t bytes_max);
  ~QueuedOutput();

  // Writes whole lines now, or queues them. They are dropped when the queue is full, and a line
  // that says so follows once the reader has caught up.
  void Write(std::string_view lines);
  // Whether the queue became empty within `limit`.
  bool Flush(absl::Duration limit);
  uint64_t dropped_lines();

 private:
  // Returns how many bytes are done with.
  size_t WriteWhatFits(std::string_view text) const;
  void Drain();

  const int descriptor_;
  const size_t bytes_max_;
  Mutex mutex_;
  std::condition_variable_any changed_;
  std::string queue_ ABSL_GUARDED_BY(mutex_);
  uint64_t dropped_ ABSL_GUARDED_BY(mutex_) = 0, reported_ ABSL_GUARDED_BY(mutex_) = 0;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread drainer_;  // Started when something is first queued.
};

}  // namespace pharos
