// Starts child processes outside the loop. One thread starts them all, since threads count toward
// process limits. Only while starts hang are there more.
#pragma once

#include <memory>

#include "agent/checks/child_run.h"
#include "base/threads/loop.h"

namespace pharos::agent {

// On the loop's thread, whose priority and capabilities the children inherit.
class ChildStarter {
 public:
  explicit ChildStarter(uv_loop_t* loop);

  void Start(const std::shared_ptr<ChildRun>& run);

 private:
  struct State;
  // Until the queue is empty, adds threads whenever all of them hang.
  void WatchQueue();

  const std::shared_ptr<State> state_;  // Shared with the threads, which end by themselves.
  LoopTimer timer_;
  bool is_watching_ = false;
};

}  // namespace pharos::agent
