// Writes to a descriptor without waiting for its reader. Any thread.
#pragma once

#include <condition_variable>
#include <cstddef>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "absl/time/time.h"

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
  std::mutex mutex_;
  std::condition_variable changed_;
  std::string queue_;
  uint64_t dropped_ = 0, reported_ = 0;
  bool stopping_ = false;
  std::thread drainer_;  // Started when something is first queued.
};

}  // namespace pharos
