// One run of a script or watch handler, shared by its loop and the thread that starts it.
#pragma once

#include <sys/types.h>

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "base/sockets/socket.h"
#include "base/times.h"

namespace pharos::agent {

// What a child is given beside its arguments.
struct ChildInput {
  std::string text{};                      // On its standard input; empty: /dev/null is there.
  std::vector<std::string> environment{};  // `NAME=value`, beside ours.
};

// A file in memory with the text, to be read from its beginning; -1 with errno: there is no room.
int MakeInputFile(const std::string& text);

class ChildRun {
 public:
  // `output` is the writing end of an empty pipe, and `ended` an empty epoll instance.
  ChildRun(std::vector<std::string> args, ChildInput input, Socket output, Socket ended);

  const std::vector<std::string>& args() const { return args_; }
  // Readable once there is a result.
  int ended_fd() const { return ended_.fd(); }
  bool has_started() const;
  // From its creation until Start, or until now.
  absl::Duration QueuedFor() const;
  // Once it has ended: its exit code, -1 after a signal, or why it could not start. Reaps it.
  std::optional<absl::StatusOr<int>> Reap();
  // Also if it has not started yet. While it is starting, one call may come too early.
  void Kill();

  // Waits until the program's file is open. `siblings` are the calling thread's other children.
  // Returns the process ID, or 0. At the process limit, it returns -1 instead of failing if
  // `may_retry()`.
  pid_t Start(std::vector<pid_t> siblings, const std::function<bool()>& may_retry);
  // Instead of Start. `error` is an errno.
  void Fail(int error);

 private:
  // These return 0 or an errno.
  int SpawnUnlessKilled(std::vector<pid_t> siblings, pid_t& pid);
  int EndWhenReady(int fd) const;

  const std::vector<std::string> args_;
  const Socket ended_;
  const MonotonicTime created_ = MonotonicTime::Now();
  ChildInput input_;  // These three belong to the thread that starts it.
  Socket output_, pid_fd_;
  mutable Mutex mutex_;
  std::optional<MonotonicTime> taken_ ABSL_GUARDED_BY(mutex_);
  pid_t thread_ ABSL_GUARDED_BY(mutex_) = 0;
  std::vector<pid_t> siblings_ ABSL_GUARDED_BY(mutex_);
  pid_t pid_ ABSL_GUARDED_BY(mutex_) = 0;
  bool is_killed_ ABSL_GUARDED_BY(mutex_) = false;
  std::optional<absl::StatusOr<int>> result_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::agent
