// The way to post work to a loop that one does not own. The mailbox stands for everything that the
// work uses: whoever is about to destroy any of that closes it first.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <utility>

#include "absl/functional/function_ref.h"
#include "base/mutex.h"
#include "base/threads/loop.h"

namespace pharos {

// Shared by its owner and whoever posts to it. It is closed before the loop is destroyed.
class LoopMailbox {
 public:
  explicit LoopMailbox(Loop& loop) : loop_(&loop) {}

  // From any thread: runs `work` on the loop's thread, unless the mailbox is closed by then. False
  // when it is closed already.
  static bool Post(const std::shared_ptr<LoopMailbox>& mailbox, std::function<void()> work) {
    // Shared, as the thread that is woken asks whether the mailbox is open before this one is done.
    const ReaderLock lock(mailbox->mutex_);
    if (mailbox->loop_ == nullptr) return false;
    return mailbox->loop_->Post([mailbox, work = std::move(work)] { mailbox->Run(work); });
  }

  // The same as Loop::Dispatch. If the work is short only at times, `is_short` tells; it may
  // use what the work does.
  static bool Dispatch(
      const std::shared_ptr<LoopMailbox>& mailbox, std::function<void()> work,
      absl::FunctionRef<bool()> is_short = [] { return true; }) {
    return mailbox->Visit(work, is_short) || Post(mailbox, std::move(work));
  }

  // From any thread, also from posted work. Waits for work that is running on another thread;
  // afterwards nothing posted runs any more.
  void Close() {
    mutex_.lock();
    loop_ = nullptr;
    mutex_.unlock();
    const std::lock_guard wait(running_);
  }

 private:
  void Run(const std::function<void()>& work) {
    const std::lock_guard running(running_);
    if (IsOpen()) work();
  }

  // False if the work has not run.
  bool Visit(const std::function<void()>& work, absl::FunctionRef<bool()> is_short) {
    std::optional<LoopVisit> visit;
    {
      const ReaderLock lock(mutex_);
      if (loop_ == nullptr || !visit.emplace(*loop_)) return false;
    }
    const std::lock_guard running(running_);
    if (!IsOpen() || !is_short()) return false;
    work();
    return true;
  }

  bool IsOpen() {
    const ReaderLock lock(mutex_);
    return loop_ != nullptr;
  }

  std::recursive_mutex running_;  // Held while work runs.
  SharedMutex mutex_;
  Loop* loop_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos
