// Child processes: started with nothing of ours open, and ended with all that they started.
#pragma once

#include <sys/types.h>

#include <list>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "agent/checks/child_starter.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"
#include "base/times.h"

namespace pharos::agent {

// A child that is starting, running or has ended, until Children::Kill or Children::Leave.
struct Child {
  std::shared_ptr<ChildRun> run;
  int output_fd = -1;  // What it writes to its standard output and error. Does not block.
};

// All calls are on the loop's thread.
class Children {
 public:
  explicit Children(uv_loop_t* loop);
  // Waits, a second at most, for the last of those that were ended.
  ~Children();
  Children(const Children&) = delete;
  Children& operator=(const Children&) = delete;

  // Starts `args` (its first is looked for in PATH) in a session of its own, with our environment,
  // one pipe as standard output and error, no other descriptor, and the default action for every
  // signal. Does not wait for the start. Refuses a command of which several starts hang despite a
  // kill.
  absl::StatusOr<Child> Start(const std::vector<std::string>& args, ChildInput input = {});

  // Kills the child and what it started, with SIGKILL, and takes its end when it comes. Processes
  // that left its process group (setsid(1)) go on.
  void Kill(const Child& child);
  // Takes the end of a child that has ended by itself. What it left running goes on, and what that
  // prints is read and dropped: else its next word would end it (SIGPIPE). Of more than 64 such
  // outputs the oldest is closed.
  void Leave(const Child& child);

  // Children that were started and have not ended.
  size_t count() const { return running_ + ending_.size(); }

 private:
  // What those that were left running print.
  struct LeftOutput {
    Children* owner;
    int fd;
    UvHandle<uv_poll_t> poll;
  };

  struct Killed {
    std::shared_ptr<ChildRun> run;
    MonotonicTime at;
  };

  // Repeats until all have ended, since a child may not exist yet when it is first killed.
  void KillRemaining();
  void Drop(LeftOutput& output);

  uv_loop_t* loop_;
  LoopTimer timer_;
  ChildStarter starter_;
  std::list<LeftOutput> left_;  // The oldest first.
  size_t running_ = 0;
  std::vector<Killed> ending_;
};

}  // namespace pharos::agent
