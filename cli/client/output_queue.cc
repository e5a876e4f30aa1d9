#include "cli/client/output_queue.h"

#include <chrono>
#include <utility>

namespace pharos::agent {

void OutputQueue::Add(size_t bytes, std::function<void()> print) {
  constexpr size_t kBatchBytes = size_t{1} << 20, kItemBytes = 128;
  batch_.push_back(std::move(print));
  batch_bytes_ += kItemBytes + bytes;
  if (batch_bytes_ < kBatchBytes) return;
  batch_bytes_ = 0;
  const MutexLock lock(mutex_);
  printed_.wait_for(mutex_, std::chrono::seconds(1),
                    [this]()
                        ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_) { return queued_batches_ == 0; });
  ++queued_batches_;
  queue_.Post([this, batch = std::exchange(batch_, {})] {
    for (const auto& each : batch) each();
    const MutexLock printing(mutex_);
    --queued_batches_;
    printed_.notify_one();
  });
}

void OutputQueue::Finish() {
  queue_.Stop();
  for (const auto& each : std::exchange(batch_, {})) each();
}

}  // namespace pharos::agent
