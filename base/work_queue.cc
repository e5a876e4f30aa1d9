#include "base/work_queue.h"

#include <pthread.h>

#include <deque>
#include <latch>
#include <utility>

namespace pharos {
namespace {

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

  void Add(std::function<void()> work) {
    MutexLock lock(mutex_);
    waiting_.push_back(std::move(work));
    if (idle_ < waiting_.size()) StartThread();
    lock.Unlock();
    added_.notify_one();
  }

 private:
  // Not std::thread, which throws when there are too many threads.
  void StartThread() {
    const auto run = [](void* pool) -> void* {
      pthread_setname_np(pthread_self(), "pool");
      static_cast<ThreadPool*>(pool)->Work();
      return nullptr;
    };
    pthread_t thread{};
    if (pthread_create(&thread, nullptr, run, this) == 0) pthread_detach(thread);
  }

  void Work() {
    MutexLock lock(mutex_);
    const auto has_work = [this]()
                              ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return !waiting_.empty(); };
    while (idle_ == 0 || has_work()) {
      ++idle_;
      added_.wait(mutex_, has_work);
      --idle_;
      std::function<void()> work = std::move(waiting_.front());
      waiting_.pop_front();
      lock.Unlock();
      std::exchange(work, nullptr)();
      lock.Lock();
    }
  }

  Mutex mutex_;
  std::condition_variable_any added_;
  std::deque<std::function<void()>> waiting_ ABSL_GUARDED_BY(mutex_);
  size_t idle_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace

void RunInPool(std::function<void()> work) { ThreadPool::Shared().Add(std::move(work)); }

bool WorkQueue::Post(std::function<void()> work, absl::Duration delay) {
  const MutexLock lock(mutex_);
  if (is_stopped_) return false;
  items_.emplace(MonotonicTime::Now() + delay, std::move(work));
  changed_.notify_all();
  if (!std::exchange(is_running_, true)) RunInPool([this] { Drain(); });
  return true;
}

void WorkQueue::PostAndWait(const std::function<void()>& work) {
  std::latch done(1);
  const bool is_posted = Post([&] {
    work();
    done.count_down();
  });
  if (is_posted) done.wait();
}

void WorkQueue::Stop() {
  const MutexLock lock(mutex_);
  is_stopped_ = true;
  items_.erase(items_.upper_bound(MonotonicTime::Now()), items_.end());
  changed_.notify_all();
  while (is_running_) changed_.wait(mutex_);
}

void WorkQueue::Drain() {
  if (name_ != nullptr) pthread_setname_np(pthread_self(), name_);
  MutexLock lock(mutex_);
  while (!items_.empty()) {
    const absl::Duration wait = items_.begin()->first - MonotonicTime::Now();
    if (wait > absl::ZeroDuration()) {
      changed_.wait_for(mutex_, absl::ToChronoNanoseconds(wait));
      continue;
    }
    std::function<void()> work = std::move(items_.extract(items_.begin()).mapped());
    lock.Unlock();
    std::exchange(work, nullptr)();
    lock.Lock();
  }
  if (name_ != nullptr) pthread_setname_np(pthread_self(), "pool");
  is_running_ = false;
  changed_.notify_all();
}

}  // namespace pharos
