// The pool for work that takes long or blocks, and so must not run on an event loop. Its threads
// start when they are needed, and all but one end when they are idle.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>

#include "base/threads/executor.h"
#include "base/times.h"

namespace pharos {

// Does not wait for other work, unless the system refuses another thread. The delay occupies none.
void RunInPool(std::function<void()> work, absl::Duration delay = absl::ZeroDuration());

struct ThreadPoolFigures {
  size_t threads = 0;
  uint64_t refused = 0;  // Threads that could not be started.
};
ThreadPoolFigures ReadThreadPool();

// Runs its work in the pool, and occupies a thread only meanwhile.
class WorkQueue final : public Executor {
 public:
  // The thread has this name, of at most 15 bytes, while the queue occupies it.
  explicit WorkQueue(const char* name);
  WorkQueue() : WorkQueue(nullptr) {}
  ~WorkQueue() override { Stop(); }

  bool Post(std::function<void()> work) override { return Post(std::move(work), {}); }
  // Items run in the order in which they are due.
  bool Post(std::function<void()> work, absl::Duration delay);
  // Waits for the items that are due, and drops the others. Not from the queue's own work.
  void Stop();

 private:
  struct State;
  const std::shared_ptr<State> state_;  // Shared with the pool, whose timers outlive the queue.
};

}  // namespace pharos
