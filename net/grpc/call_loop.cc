#include "net/grpc/call_loop.h"

#include <grpc/grpc.h>
#include <grpcpp/alarm.h>
#include <grpcpp/completion_queue.h>
#include <pthread.h>

#include <algorithm>

#include "base/threads/published.h"

namespace pharos::net {

CallLoop::CallLoop(const char* name)
    : queue_(std::make_unique<grpc::CompletionQueue>()), wake_(std::make_unique<grpc::Alarm>()) {
  grpc_init();  // Never undone: gRPC's shutdown may still be running when the process exits.
  thread_ = std::thread([this, name] {
    pthread_setname_np(pthread_self(), name);
    StayRegisteredAsReader();
    Run();
  });
}

CallLoop::~CallLoop() { Stop(); }

bool CallLoop::Post(std::function<void()> work) {
  const MutexLock lock(mutex_);
  if (is_stopped_) return false;
  posted_.push_back(std::move(work));
  if (posted_.size() == 1) wake_->Set(queue(), gpr_inf_past(GPR_CLOCK_MONOTONIC), this);
  return true;
}

void CallLoop::Stop() {
  MutexLock lock(mutex_);
  if (std::exchange(is_stopped_, true)) return;
  lock.Unlock();
  queue_->Shutdown();
  thread_.join();
}

void CallLoop::Run() {
  while (true) {
    const absl::Duration wait =
        std::clamp(timer_due_ - MonotonicTime::Now(), absl::ZeroDuration(), absl::Hours(1));
    void* tag = nullptr;
    bool ok = false;
    const auto next = queue_->AsyncNext(
        &tag, &ok, gpr_time_from_micros(absl::ToInt64Microseconds(wait), GPR_TIMESPAN));
    if (next == grpc::CompletionQueue::SHUTDOWN) return;
    if (next == grpc::CompletionQueue::GOT_EVENT)
      tag == this ? RunPosted() : (*std::unique_ptr<Completion>(static_cast<Completion*>(tag)))(ok);
    if (MonotonicTime::Now() < timer_due_) continue;
    timer_due_ = MonotonicTime::InfiniteFuture();
    std::exchange(on_timer_, nullptr)();
  }
}

void CallLoop::RunPosted() {
  MutexLock lock(mutex_);
  const std::vector<std::function<void()>> batch = std::exchange(posted_, {});
  lock.Unlock();
  for (const std::function<void()>& work : batch) work();
}

}  // namespace pharos::net
