#include "base/threads/work_queue.h"

#include <pthread.h>

#include <condition_variable>
#include <csignal>
#include <deque>
#include <map>

#include "base/mutex.h"

namespace pharos {
namespace {

using ScheduledWork = std::multimap<MonotonicTime, std::function<void()>>;

// One idle thread waits for the earliest item. Other idle threads are spares, which wait to take
// its place, or for an item that is due at once.
class ThreadPool {
 public:
  // It outlives its threads. A forked child has none of them, so it gets a new pool.
  static ThreadPool& Shared() {
    static ThreadPool* pool = [] {
      pthread_atfork(nullptr, nullptr, [] { pool = new ThreadPool; });
      return new ThreadPool;
    }();
    return *pool;
  }

  void Add(std::function<void()> work, MonotonicTime due) {
    MutexLock lock(mutex_);
    // The waiter would have to wake a spare as its successor.
    if (spares_ > for_spares_.size() && due <= MonotonicTime::Now()) {
      for_spares_.push_back(std::move(work));
      lock.Unlock();
      return needs_spare_.notify_one();
    }
    const auto added = waiting_.emplace(due, std::move(work));
    if (!has_waiter_) return FindWaiter();
    if (added != waiting_.begin()) return;
    lock.Unlock();
    earliest_changed_.notify_one();
  }

  ThreadPoolFigures figures() {
    const MutexLock lock(mutex_);
    return figures_;
  }

 private:
  // Longer than the intervals of regular work, which would otherwise start a thread each time.
  static constexpr std::chrono::seconds kSpareStays{2};

  void FindWaiter() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (spares_ > 0) return needs_spare_.notify_one();
    const auto run = [](void* pool) -> void* {
      pthread_setname_np(pthread_self(), "pool");
      static_cast<ThreadPool*>(pool)->Work();
      return nullptr;
    };
    // The first user may come before the main thread has blocked the signals that it waits for.
    sigset_t all, before;
    sigfillset(&all);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT}) sigdelset(&all, fault);
    pthread_sigmask(SIG_BLOCK, &all, &before);
    // Not std::thread, which throws when there are too many threads.
    if (pthread_t thread{}; pthread_create(&thread, nullptr, run, this) == 0) {
      pthread_detach(thread);
      ++spares_;
      ++figures_.threads;
    } else {
      ++figures_.refused;
    }
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
  }

  void Work() {
    MutexLock lock(mutex_);
    const auto is_needed = [this]() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
      return !has_waiter_ || !for_spares_.empty();
    };
    while (needs_spare_.wait_for(mutex_, kSpareStays, is_needed)) {
      --spares_;
      std::function<void()> work = WaitForWork();
      if (!has_waiter_ && !waiting_.empty()) FindWaiter();
      lock.Unlock();
      std::exchange(work, nullptr)();
      lock.Lock();
      ++spares_;
    }
    --spares_;
    --figures_.threads;
  }

  std::function<void()> WaitForWork() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
    if (!for_spares_.empty()) {
      std::function<void()> work = std::move(for_spares_.front());
      for_spares_.pop_front();
      return work;
    }
    has_waiter_ = true;
    while (waiting_.empty()) earliest_changed_.wait(mutex_);
    for (auto now = MonotonicTime::Now(); now < waiting_.begin()->first; now = MonotonicTime::Now())
      earliest_changed_.wait_for(mutex_, absl::ToChronoNanoseconds(waiting_.begin()->first - now));
    has_waiter_ = false;
    return std::move(waiting_.extract(waiting_.begin()).mapped());
  }

  Mutex mutex_;
  std::condition_variable_any earliest_changed_, needs_spare_;
  ScheduledWork waiting_ ABSL_GUARDED_BY(mutex_);
  std::deque<std::function<void()>> for_spares_ ABSL_GUARDED_BY(mutex_);  // At most one for each.
  bool has_waiter_ ABSL_GUARDED_BY(mutex_) = false;
  size_t spares_ ABSL_GUARDED_BY(mutex_) = 0;  // Including threads that are starting.
  ThreadPoolFigures figures_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace

void RunInPool(std::function<void()> work, absl::Duration delay) {
  ThreadPool::Shared().Add(std::move(work), MonotonicTime::Now() + delay);
}

ThreadPoolFigures ReadThreadPool() { return ThreadPool::Shared().figures(); }

struct WorkQueue::State {
  // `is_claimed`: the caller has set `is_running` for this call.
  void RunDue(bool is_claimed) {
    MutexLock lock(mutex);
    if (!is_claimed && std::exchange(is_running, true)) return;
    if (name != nullptr) pthread_setname_np(pthread_self(), name);
    while (!items.empty() && items.begin()->first <= MonotonicTime::Now()) {
      std::function<void()> work = std::move(items.extract(items.begin()).mapped());
      lock.Unlock();
      std::exchange(work, nullptr)();
      lock.Lock();
    }
    if (name != nullptr) pthread_setname_np(pthread_self(), "pool");
    is_running = false;
    finished.notify_all();
  }

  const char* name = nullptr;
  Mutex mutex;
  std::condition_variable_any finished;
  ScheduledWork items ABSL_GUARDED_BY(mutex);
  bool is_running ABSL_GUARDED_BY(mutex) = false;
  bool is_stopped ABSL_GUARDED_BY(mutex) = false;
};

WorkQueue::WorkQueue(const char* name) : state_(std::make_shared<State>()) { state_->name = name; }

bool WorkQueue::Post(std::function<void()> work, absl::Duration delay) {
  MutexLock lock(state_->mutex);
  if (state_->is_stopped) return false;
  state_->items.emplace(MonotonicTime::Now() + delay, std::move(work));
  const bool is_due = delay <= absl::ZeroDuration();
  if (is_due && std::exchange(state_->is_running, true)) return true;
  auto run = [state = state_, is_due] { state->RunDue(is_due); };
  lock.Unlock();
  RunInPool(std::move(run), delay);
  return true;
}

void WorkQueue::Stop() {
  State& state = *state_;
  const MutexLock lock(state.mutex);
  state.is_stopped = true;
  state.items.erase(state.items.upper_bound(MonotonicTime::Now()), state.items.end());
  while (state.is_running || !state.items.empty()) state.finished.wait(state.mutex);
}

}  // namespace pharos
