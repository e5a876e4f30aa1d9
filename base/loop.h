// A named thread that runs one libuv loop: how every thread of ours waits for sockets, timers and
// work from other threads.
#pragma once

#include <uv.h>

#include <functional>
#include <string>
#include <thread>
#include <vector>

#include "absl/time/time.h"
#include "base/executor.h"
#include "base/mutex.h"
#include "base/uv_handle.h"

namespace pharos {

class Loop final : public Executor {
 public:
  enum class Priority { kNormal, kPreferred };  // See base/thread_priority.h.

  // Starts the thread; `name` (at most 15 octets) is what ps and gdb show.
  explicit Loop(std::string name, Priority priority = Priority::kNormal);
  // Stops if that was not done.
  ~Loop() override;

  bool Post(std::function<void()> work) override;

  // Runs what was posted and then `last`, and ends the thread; later calls do nothing. Whoever
  // opened a handle on the loop has closed it by then; a handle left open is a mistake of ours and
  // aborts. Not from the loop's own thread.
  void Stop(const std::function<void()>& last = nullptr);

  // Ends the thread, but keeps the handles and the posted work for the thread that Resume starts.
  // That may be in a child process, if the parent never uses or destroys the loop again.
  void Suspend();
  void Resume();
  // In such a child, before anything else uses the loop.
  void AfterFork();

  // For use on the loop's thread.
  uv_loop_t* uv() { return &loop_; }
  bool IsCurrentThread() const { return std::this_thread::get_id() == thread_.get_id(); }

 private:
  void Run();
  void Wake();
  void RunPosted();

  const std::string name_;
  const Priority priority_;
  bool is_suspending_ = false;  // Of the thread.
  uv_loop_t loop_;
  // An eventfd and the loop's watch on it. libuv's own uv_async_t has the thread that is woken spin
  // until the waking one has come back from its write, which on a busy core it has to be let run
  // for.
  int wake_fd_;
  uv_poll_t wake_;
  Mutex mutex_;
  std::vector<std::function<void()>> posted_ ABSL_GUARDED_BY(mutex_);
  // From when somebody is about to write to the eventfd until the loop has found nothing more to
  // run.
  bool woken_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  bool ended_ ABSL_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

// A timer on a loop. All calls and the callback are on the loop's thread.
class LoopTimer {
 public:
  explicit LoopTimer(uv_loop_t* loop);

  // Calls `callback` once after `delay`; again takes the place of what was set before.
  void Once(absl::Duration delay, std::function<void()> callback);
  // Calls it every `interval`.
  void Every(absl::Duration interval, std::function<void()> callback);
  // Calls it once, at the next full second of the monotonic clock. Timers that poll use this to
  // share one wake-up.
  void AtNextSecond(std::function<void()> callback);
  void Cancel();

 private:
  void Start(absl::Duration delay, absl::Duration repeat, std::function<void()> callback);

  std::function<void()> callback_;
  UvHandle<uv_timer_t> timer_;
};

}  // namespace pharos
