#include "http/server/pool_tasks.h"

#include <utility>

namespace pharos::http {
namespace {

std::atomic<size_t> queued_task_bytes = 0;

}  // namespace

size_t PoolTasks::QueuedBytes() { return queued_task_bytes; }

PoolTasks::PoolTasks(Loop& loop, const char* name)
    : mailbox_(std::make_shared<LoopMailbox>(loop)), queues_{WorkQueue(name), WorkQueue(name)} {}

PoolTasks::~PoolTasks() {
  is_stopping_ = true;
  mailbox_->Close();
  for (WorkQueue& queue : queues_) queue.Stop();
  queued_task_bytes -= tasks_.size() * kTaskBytes;
}

void PoolTasks::Run(Length length, std::function<void()> work, std::function<void()> done) {
  const auto task = tasks_.insert(tasks_.end(), {std::move(work), std::move(done)});
  queued_task_bytes += kTaskBytes;
  const auto run = [this, task] {
    if (is_stopping_) return;
    task->work();
    LoopMailbox::Post(mailbox_, [this, task] {
      const Task finished = std::move(*task);
      tasks_.erase(task);
      queued_task_bytes -= kTaskBytes;
      finished.done();
    });
  };
  if (tasks_.size() * kTaskBytes > kBytesMax) return run();
  queues_[static_cast<size_t>(length)].Post(run);
}

}  // namespace pharos::http
