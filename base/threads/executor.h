// Runs work from any thread, one item at a time and in order.
#pragma once

#include <functional>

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

  // Must not be called by the executor's own work.
  void PostAndWait(const std::function<void()>& work);
};

}  // namespace pharos
