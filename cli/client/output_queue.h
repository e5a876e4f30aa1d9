// Prints the results of a download on another thread. An agent closes a connection that is not
// read, so a reader of the output that pauses, such as a pager, must not stop the download.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <functional>
#include <vector>

#include "base/mutex.h"
#include "base/threads/work_queue.h"

namespace pharos::agent {

// The download waits for the output, but goes on at 1 MiB/s or more. What the output has not taken
// by then stays in memory.
class OutputQueue {
 public:
  ~OutputQueue() { Finish(); }

  // `print` holds about `bytes`.
  void Add(size_t bytes, std::function<void()> print);
  // Waits until all is printed. Nothing may be added afterwards.
  void Finish();

 private:
  std::vector<std::function<void()>> batch_;
  size_t batch_bytes_ = 0;
  Mutex mutex_;
  std::condition_variable_any printed_;
  size_t queued_batches_ ABSL_GUARDED_BY(mutex_) = 0;
  WorkQueue queue_;
};

}  // namespace pharos::agent
