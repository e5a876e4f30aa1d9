// Computation that would hold up an HTTP thread, such as encoding a large response. It runs in the
// pool: one short and one long task at a time, so that short ones do not wait for long ones.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>

#include "base/threads/loop_mailbox.h"
#include "base/threads/work_queue.h"

namespace pharos::http {

// On the loop's thread.
class PoolTasks {
 public:
  enum class Length : uint8_t { kShort, kLong };
  // Of a task that produces or reads a body of this size.
  static Length LengthOf(size_t bytes) {
    return bytes < (size_t{2} << 20) ? Length::kShort : Length::kLong;
  }
  static constexpr size_t kTaskBytes = 2048;
  // If the tasks take this much, the loop does the work itself, and so reads requests more slowly.
  static constexpr size_t kBytesMax = size_t{16} << 20;
  // Of all instances. Any thread.
  static size_t QueuedBytes();

  // `name` is that of a WorkQueue.
  PoolTasks(Loop& loop, const char* name);
  // Waits for the work that is running, and drops the rest.
  ~PoolTasks();

  // Calls `work`, and in a later turn of the loop `done`. Both are destroyed on the loop.
  void Run(Length length, std::function<void()> work, std::function<void()> done);
  bool empty() const { return tasks_.empty(); }

 private:
  struct Task {
    std::function<void()> work, done;
  };

  const std::shared_ptr<LoopMailbox> mailbox_;
  std::list<Task> tasks_;
  std::atomic<bool> is_stopping_ = false;
  std::array<WorkQueue, 2> queues_;  // By Length.
};

}  // namespace pharos::http
