#include "acl/login/fetch_pool.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

namespace pharos::acl {

bool FetchPool::Add(Job job) {
  constexpr size_t kJobBytes = 1024;  // About what the waiting request holds besides.
  job.bytes += kJobBytes;
  const MutexLock lock(mutex_);
  if (stopping_) return false;
  Group& group = groups_[job.group];
  if (group.bytes > 0 && group.bytes + job.bytes > kQueueBytesMax) return false;
  group.bytes += job.bytes;
  queued_bytes_ += job.bytes;
  queue_.push_back(std::move(job));
  if (idle_ < queue_.size() && threads_.size() < kThreadsMax)
    threads_.emplace_back([this] { Work(); });
  changed_.notify_one();
  return true;
}

void FetchPool::Stop() {
  std::vector<std::thread> threads;
  std::list<Job> dropped;
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    threads.swap(threads_);
    dropped.swap(queue_);
  }
  changed_.notify_all();
  for (std::thread& thread : threads) thread.join();
}

void FetchPool::Work() {
  pthread_setname_np(pthread_self(), "login");
  MutexLock lock(mutex_);
  while (!stopping_) {
    const auto next =
        std::ranges::find_if(queue_, [this](const Job& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
          return groups_[job.group].running < job.parallel_max;
        });
    if (next == queue_.end()) {
      ++idle_;
      changed_.wait(mutex_);
      --idle_;
      continue;
    }
    Job job = std::move(*next);
    queue_.erase(next);
    Group& group = groups_[job.group];
    ++group.running;
    lock.Unlock();
    std::exchange(job.run, nullptr)();
    lock.Lock();
    --group.running;
    queued_bytes_ -= job.bytes;
    group.bytes -= job.bytes;
    if (group.bytes == 0) groups_.erase(job.group);
    changed_.notify_one();
  }
}

}  // namespace pharos::acl
