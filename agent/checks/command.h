// One run of a command: its output and how it ended.
#pragma once

#include <uv.h>

#include <functional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "agent/checks/children.h"
#include "agent/checks/output.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"

namespace pharos::agent {

// All calls are on the loop's thread.
class CheckCommand {
 public:
  // `code` is as in ChildRun::Reap. The command may be destroyed within.
  using Ended = std::function<void(const absl::StatusOr<int>& code)>;

  // Keeps at most `octets_max` octets, the last, of what the command prints.
  CheckCommand(uv_loop_t* loop, Children& children, size_t octets_max);
  // Kills the command, if it runs, with its whole process group.
  ~CheckCommand();
  CheckCommand(const CheckCommand&) = delete;
  CheckCommand& operator=(const CheckCommand&) = delete;

  // Runs `args` (Children::Start) and calls `ended` once its first process has ended; what that
  // left running goes on. Once.
  absl::Status Start(const std::vector<std::string>& args, Ended ended, ChildInput input = {});

  bool IsStarting() const { return child_.run != nullptr && !child_.run->has_started(); }
  absl::Duration QueuedFor() const {
    return child_.run == nullptr ? absl::ZeroDuration() : child_.run->QueuedFor();
  }
  std::string Output() const { return output_.Text(); }

 private:
  void ReadOutput();
  void TakeEnd();
  // Lets go of the child.
  Child TakeChild();

  uv_loop_t* loop_;
  Children& children_;
  Child child_;
  OutputTail output_;
  Ended ended_;
  UvHandle<uv_poll_t> output_poll_, end_poll_;
  LoopTimer reap_timer_{loop_};
};

}  // namespace pharos::agent
