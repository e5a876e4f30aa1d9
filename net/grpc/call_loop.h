// A thread that waits in a gRPC completion queue, and so reads its connections itself. With a Loop,
// each message would pass through gRPC's callback threads, which also wake up when they are idle.
#pragma once

#include <functional>
#include <memory>
#include <thread>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "base/threads/executor.h"
#include "base/times.h"

namespace grpc {
class Alarm;
class CompletionQueue;
}  // namespace grpc

namespace pharos::net {

class CallLoop final : public Executor {
 public:
  using Completion = std::function<void(bool ok)>;

  explicit CallLoop(const char* name);
  ~CallLoop() override;

  bool Post(std::function<void()> work) override;
  // Runs what was posted, and ends the thread. All calls must have ended.
  void Stop();
  // As Loop::IsOwner. This loop has no visitors.
  bool IsOwner() const {
    return !thread_.joinable() || thread_.get_id() == std::this_thread::get_id();
  }

  // The rest is for the loop's thread.
  grpc::CompletionQueue* queue() { return queue_.get(); }
  // The tag of one operation on that queue.
  static void* Then(Completion completion) { return new Completion(std::move(completion)); }
  // There is one timer.
  void SetTimer(MonotonicTime due, std::function<void()> callback) {
    timer_due_ = due;
    on_timer_ = std::move(callback);
  }

 private:
  void Run();
  void RunPosted();

  const std::unique_ptr<grpc::CompletionQueue> queue_;
  Mutex mutex_;
  const std::unique_ptr<grpc::Alarm> wake_;  // Pending while `posted_` is not empty.
  std::vector<std::function<void()>> posted_ ABSL_GUARDED_BY(mutex_);
  bool is_stopped_ ABSL_GUARDED_BY(mutex_) = false;
  MonotonicTime timer_due_ = MonotonicTime::InfiniteFuture();
  std::function<void()> on_timer_;
  std::thread thread_;
};

}  // namespace pharos::net
