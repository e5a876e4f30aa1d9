// Runs work from any thread, one item at a time and in order.
#pragma once

#include <functional>
#include <utility>

namespace pharos {

class Executor {
 public:
  Executor() = default;
  Executor(const Executor&) = delete;
  Executor& operator=(const Executor&) = delete;
  virtual ~Executor() = default;

  // Accepted work is never dropped, so callers that post for each request must limit that. False
  // once the executor has stopped.
  virtual bool Post(std::function<void()> work) = 0;

  // The same for short work that waits for no executor. It may run on the calling thread before
  // this returns, which saves the wake-up of another.
  virtual bool Dispatch(std::function<void()> work) { return Post(std::move(work)); }

  // Must not be called by the executor's own work.
  void PostAndWait(const std::function<void()>& work);
};

}  // namespace pharos
