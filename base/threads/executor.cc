#include "base/threads/executor.h"

#include <future>

namespace pharos {

void Executor::PostAndWait(const std::function<void()>& work) {
  // std::latch calls sched_yield before it sleeps. On a busy machine, each call gives up a whole
  // time slice, and the waits of a start or a stop add up to seconds.
  std::promise<void> done;
  const bool is_posted = Post([&] {
    work();
    done.set_value();
  });
  if (is_posted) done.get_future().wait();
}

}  // namespace pharos
