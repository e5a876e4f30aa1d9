#include "acl/login/fetch_pool.h"

#include <algorithm>
#include <utility>

#include "base/threads/work_queue.h"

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
  if (workers_ < kThreadsMax) {
    ++workers_;
    RunInPool([this] { Work(); });
  }
  return true;
}

void FetchPool::Stop() {
  std::list<Job> dropped;
  const MutexLock lock(mutex_);
  stopping_ = true;
  dropped.swap(queue_);
  while (workers_ > 0) worker_ended_.wait(mutex_);
}

void FetchPool::Work() {
  MutexLock lock(mutex_);
  while (!stopping_) {
    const auto next =
        std::ranges::find_if(queue_, [this](const Job& job) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) {
          return groups_[job.group].running < job.parallel_max;
        });
    if (next == queue_.end()) break;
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
  }
  --workers_;
  worker_ended_.notify_all();
}

}  // namespace pharos::acl
