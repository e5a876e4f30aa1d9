// A named thread that runs one libuv loop: how every thread of ours waits for sockets, timers and
// work from other threads. In comments, "on the loop's thread" includes a visitor (LoopVisit).
#pragma once

#include <uv.h>

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <functional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/threads/executor.h"
#include "base/threads/uv_handle.h"

namespace pharos {

class Loop final : public Executor {
 public:
  enum class Priority { kNormal, kPreferred };  // See base/threads/thread_priority.h.
  // Whether a LoopVisit can succeed. That costs the loop one more system call in each turn.
  enum class Visits { kRefused, kAllowed };

  // Starts the thread; `name` (at most 15 octets) is what ps and gdb show.
  explicit Loop(std::string name, Priority priority = Priority::kNormal,
                Visits visits = Visits::kRefused);
  Loop(std::string name, Visits visits) : Loop(std::move(name), Priority::kNormal, visits) {}
  // Stops if that was not done.
  ~Loop() override;

  bool Post(std::function<void()> work) override;
  // As Post, for short work that waits for no executor. It may run during a visit before this
  // returns, which saves the wake-up of the loop's thread.
  bool Dispatch(std::function<void()> work);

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
  // Whether the caller may use the state that belongs to this loop: it is the loop's thread or its
  // visitor, or the loop has no running thread. From any thread.
  bool IsOwner() const;
  // False for a visitor.
  bool IsCurrentThread() const { return std::this_thread::get_id() == thread_.get_id(); }
  // For how long a loop that allows visits has waited for events so far.
  uint64_t idle_ns() const { return idle_ns_; }

 private:
  friend class LoopVisit;

  void Run();
  void WaitForEvents();
  // The time at which the loop needs its next turn, by uv_now.
  uint64_t NextTurnMs();
  void Wake();
  void RunPosted();

  const std::string name_;
  const Priority priority_;
  const Visits visits_;
  // Relaxed order is enough: only the owner itself must see its ID here, and it has stored that.
  std::atomic<std::thread::id> owner_;
  bool is_suspending_ = false;  // Of the thread.
  uint64_t idle_ns_ = 0;
  uint64_t wakes_at_ms_ = 0;  // While the thread waits for events.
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
  bool is_idle_ ABSL_GUARDED_BY(mutex_) = false;
  bool has_visitor_ ABSL_GUARDED_BY(mutex_) = false;
  std::condition_variable_any visitor_left_;
  std::thread thread_;
};

// Lets the calling thread act as the thread of an idle loop (docs/decisions/0071-visits.md). It may
// then use whatever belongs to that loop, including its handles. It must be quick, and must not
// wait for any loop: two are held up meanwhile.
class LoopVisit {
 public:
  explicit LoopVisit(Loop& loop);
  ~LoopVisit();
  LoopVisit(const LoopVisit&) = delete;
  LoopVisit& operator=(const LoopVisit&) = delete;

  // False if the loop refuses visits, is busy or has posted work. The caller then posts its work.
  explicit operator bool() const { return loop_ != nullptr; }

 private:
  Loop* loop_ = nullptr;
  std::thread::id host_;  // The loop's own thread.
};

// A timer on a loop. All calls and the callback are on the loop's thread, which it asserts.
class LoopTimer {
 public:
  // `loop->data` is its Loop, or null. uv_loop_init does not clear that field.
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
  void CheckOwner();

  std::function<void()> callback_;
  UvHandle<uv_timer_t> timer_;
};

}  // namespace pharos
