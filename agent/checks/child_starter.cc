#include "agent/checks/child_starter.h"

#include <algorithm>
#include <cerrno>
#include <condition_variable>
#include <deque>
#include <map>
#include <thread>
#include <utility>

#include "base/threads/detached_thread.h"
#include "base/times.h"

namespace pharos::agent {

struct ChildStarter::State : std::enable_shared_from_this<State> {
  static constexpr size_t kStackBytes = size_t{256} << 10;
  static constexpr std::chrono::seconds kIdleMax{1};
  static constexpr std::chrono::milliseconds kRetryPause{50};

  bool AddThread() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) {
    if (!RunDetached("child", kStackBytes, [self = shared_from_this()] { self->Work(); }))
      return false;
    ++threads;
    return true;
  }

  bool HasOtherThreads() {
    const MutexLock lock(mutex);
    return threads + retired > 1;
  }

  // The thread outlives its children, as its end would kill one that uses PR_SET_PDEATHSIG.
  void Work() {
    std::map<pid_t, std::weak_ptr<ChildRun>> children;
    MutexLock lock(mutex);
    do {
      added.wait_for(mutex, kIdleMax,
                     [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex) { return !queue.empty(); });
      std::erase_if(children, [](const auto& child) { return child.second.expired(); });
      if (queue.empty()) continue;
      const std::shared_ptr<ChildRun> run = std::move(queue.front());
      queue.pop_front();
      ++busy;
      taken_at = MonotonicTime::Now();
      lock.Unlock();
      std::vector<pid_t> siblings(children.size());
      std::ranges::transform(children, siblings.begin(),
                             [](const auto& child) { return child.first; });
      const pid_t pid = run->Start(std::move(siblings), [this] { return HasOtherThreads(); });
      if (pid > 0) children[pid] = run;
      lock.Lock();
      --busy;
      if (pid < 0) {
        queue.push_front(run);
        if (threads > 1) break;  // That makes room for a process.
        added.wait_for(mutex, kRetryPause);
      }
      if (threads > busy + 1) break;  // Another thread is free.
    } while (!children.empty() || !queue.empty());
    --threads;
    ++retired;
    if (!queue.empty()) added.notify_one();
    lock.Unlock();
    for (const auto& [pid, run] : children) {
      while (!run.expired()) std::this_thread::sleep_for(kIdleMax);
    }
    lock.Lock();
    --retired;
  }

  Mutex mutex;
  std::condition_variable_any added;
  std::deque<std::shared_ptr<ChildRun>> queue ABSL_GUARDED_BY(mutex);
  MonotonicTime taken_at ABSL_GUARDED_BY(mutex);  // When a run last left the queue.
  size_t threads ABSL_GUARDED_BY(mutex) = 0;
  size_t busy ABSL_GUARDED_BY(mutex) = 0;
  // Further threads, which only wait for their children.
  size_t retired ABSL_GUARDED_BY(mutex) = 0;
};

ChildStarter::ChildStarter(uv_loop_t* loop) : state_(std::make_shared<State>()), timer_(loop) {}

void ChildStarter::Start(const std::shared_ptr<ChildRun>& run) {
  State& state = *state_;
  const MutexLock lock(state.mutex);
  if (state.threads == 0 && !state.AddThread()) return run->Fail(EAGAIN);
  if (!std::exchange(is_watching_, true)) WatchQueue();
  state.queue.push_back(run);
  state.added.notify_one();
}

void ChildStarter::WatchQueue() {
  static constexpr absl::Duration kHanging = absl::Milliseconds(50);
  timer_.Once(kHanging / 2, [this] {
    State& state = *state_;
    const MutexLock lock(state.mutex);
    is_watching_ = !state.queue.empty();
    if (!is_watching_) return;
    WatchQueue();
    if (state.busy < state.threads || MonotonicTime::Now() - state.taken_at < kHanging) return;
    // Doubling gets past many scripts on the same file system in a few steps.
    for (size_t more = std::min(state.threads, state.queue.size()); more > 0; --more)
      state.AddThread();
  });
}

}  // namespace pharos::agent
