// Limits the requests to identity providers, which block threads of the pool. One slow provider
// does not take them all.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstddef>
#include <functional>
#include <list>
#include <map>
#include <string>

#include "base/mutex.h"

namespace pharos::acl {

// Any thread.
class FetchPool {
 public:
  static constexpr size_t kThreadsMax = 8;
  static constexpr size_t kQueueBytesMax = size_t{4} << 20;  // For each group.

  struct Job {
    std::string group;
    int parallel_max = 1;  // Running jobs of the group.
    size_t bytes = 0;
    std::function<void()> run;
  };

  // The size of all queues is kept in `queued_bytes`, which is borrowed.
  explicit FetchPool(std::atomic<uint64_t>& queued_bytes) : queued_bytes_(queued_bytes) {}
  ~FetchPool() { Stop(); }

  // False if the group's queue is full, or after Stop.
  bool Add(Job job);
  // Drops the queued jobs and waits for the running ones, which should watch is_stopping().
  void Stop();
  bool is_stopping() const { return stopping_; }

 private:
  struct Group {
    size_t bytes = 0;  // Queued and running.
    int running = 0;
  };
  void Work();

  std::atomic<uint64_t>& queued_bytes_;
  std::atomic<bool> stopping_ = false;
  Mutex mutex_;
  std::condition_variable_any worker_ended_;
  std::list<Job> queue_ ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Group> groups_ ABSL_GUARDED_BY(mutex_);
  size_t workers_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace pharos::acl
