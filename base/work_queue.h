// The pool for work that takes long or blocks, and so must not run on an event loop. Its threads
// start when they are needed, and all but one end when they are idle.
#pragma once

#include <condition_variable>
#include <functional>
#include <map>

#include "base/mutex.h"
#include "base/times.h"

namespace pharos {

// Does not wait for other work, unless the system refuses another thread.
void RunInPool(std::function<void()> work);

// Runs its work in the pool, one item at a time. It occupies a thread only while it has work. As
// with a Loop, callers that post for each request must limit that. Any thread may call it.
class WorkQueue {
 public:
  // The thread has this name, of at most 15 bytes, while the queue occupies it.
  explicit WorkQueue(const char* name) : name_(name) {}
  WorkQueue() = default;
  ~WorkQueue() { Stop(); }
  WorkQueue(const WorkQueue&) = delete;
  WorkQueue& operator=(const WorkQueue&) = delete;

  // Items run in the order in which they are due. False after Stop.
  bool Post(std::function<void()> work, absl::Duration delay = absl::ZeroDuration());

  // These two must not be called by the queue's own work.
  void PostAndWait(const std::function<void()>& work);
  // Waits for the items that are due, and drops the others.
  void Stop();

 private:
  void Drain();

  const char* const name_ = nullptr;
  Mutex mutex_;
  std::condition_variable_any changed_;
  std::multimap<MonotonicTime, std::function<void()>> items_ ABSL_GUARDED_BY(mutex_);
  bool is_running_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace pharos
