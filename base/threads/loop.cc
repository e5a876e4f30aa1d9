#include "base/threads/loop.h"

#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "base/threads/published.h"
#include "base/threads/thread_priority.h"

namespace pharos {
namespace {

// How often a turn of the loop looks for more work, before timers and sockets get theirs.
constexpr int kBatchesPerTurn = 16;

}  // namespace

Loop::Loop(std::string name, Priority priority, Visits visits)
    : name_(std::move(name)), priority_(priority), visits_(visits) {
  CHECK(uv_loop_init(&loop_) == 0);
  loop_.data = this;
  wake_fd_ = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  CHECK(wake_fd_ >= 0);
  CHECK(uv_poll_init(&loop_, &wake_, wake_fd_) == 0);
  wake_.data = this;
  CHECK(uv_poll_start(&wake_, UV_READABLE, [](uv_poll_t* wake, int, int) {
          auto* loop = static_cast<Loop*>(wake->data);
          eventfd_t times = 0;
          eventfd_read(loop->wake_fd_, &times);
          loop->RunPosted();
        }) == 0);
  Resume();
}

void Loop::Resume() {
  thread_ = std::thread([this] { Run(); });
}

void Loop::AfterFork() { CHECK(uv_loop_fork(&loop_) == 0); }

void Loop::Suspend() {
  Post([this] {
    is_suspending_ = true;
    uv_stop(&loop_);
  });
  thread_.join();
}

Loop::~Loop() {
  Stop();
  close(wake_fd_);
}

bool Loop::IsOwner() const {
  const std::thread::id owner = owner_.load(std::memory_order_relaxed);
  return owner == std::this_thread::get_id() || owner == std::thread::id();
}

void Loop::Run() {
  owner_.store(std::this_thread::get_id(), std::memory_order_relaxed);
  if (priority_ == Priority::kPreferred) PreferThisThread();
  pthread_setname_np(pthread_self(), name_.substr(0, 15).c_str());
  StayRegisteredAsReader();
  // libuv has no hook between its own wait and the callbacks, where a visitor could be waited for.
  const uv_run_mode mode = visits_ == Visits::kAllowed ? UV_RUN_NOWAIT : UV_RUN_DEFAULT;
  while (uv_run(&loop_, mode) != 0 && !is_suspending_) WaitForEvents();
  if (!std::exchange(is_suspending_, false)) CHECK(uv_loop_close(&loop_) == 0);
  owner_.store({}, std::memory_order_relaxed);
}

// The timeout is also 0 while libuv has yet to tell the kernel of a new socket.
uint64_t Loop::NextTurnMs() {
  uv_update_time(&loop_);
  const int timeout_ms = uv_backend_timeout(&loop_);
  return timeout_ms < 0 ? UINT64_MAX : uv_now(&loop_) + static_cast<uint64_t>(timeout_ms);
}

void Loop::WaitForEvents() {
  wakes_at_ms_ = NextTurnMs();
  const int timeout_ms =
      wakes_at_ms_ == UINT64_MAX ? -1 : static_cast<int>(wakes_at_ms_ - uv_now(&loop_));
  if (timeout_ms == 0) return;
  pollfd events{.fd = uv_backend_fd(&loop_), .events = POLLIN, .revents = 0};
  MutexLock lock(mutex_);
  is_idle_ = true;
  lock.Unlock();
  const uint64_t began_ns = uv_hrtime();
  poll(&events, 1, timeout_ms);
  const uint64_t waited_ns = uv_hrtime() - began_ns;
  lock.Lock();
  is_idle_ = false;
  while (has_visitor_) visitor_left_.wait(mutex_);
  idle_ns_ += waited_ns;
}

bool Loop::Dispatch(std::function<void()> work) {
  const LoopVisit visit(*this);
  if (!visit) return Post(std::move(work));
  std::exchange(work, nullptr)();
  return true;
}

bool Loop::Post(std::function<void()> work) {
  {
    const MutexLock lock(mutex_);
    if (ended_) return false;
    posted_.push_back(std::move(work));
    if (std::exchange(woken_, true)) return true;
  }
  // Without the lock, which the thread that is woken takes at once. The work does not run before
  // the write, and nothing of the loop is touched after it: it may be gone by then.
  Wake();
  return true;
}

void Loop::Wake() { CHECK(eventfd_write(wake_fd_, 1) == 0); }

void Loop::RunPosted() {
  for (int i = 0; i < kBatchesPerTurn; ++i) {
    std::vector<std::function<void()>> batch;
    {
      const MutexLock lock(mutex_);
      batch.swap(posted_);
      if (batch.empty()) {
        woken_ = false;
        if (!stopping_ || ended_) return;
        ended_ = true;
      }
    }
    if (batch.empty()) {
      uv_close(reinterpret_cast<uv_handle_t*>(&wake_), nullptr);
      return;
    }
    for (const std::function<void()>& work : batch) work();
  }
  Wake();  // For the next turn: nobody else does, as long as `woken_` is set.
}

void Loop::Stop(const std::function<void()>& last) {
  if (!thread_.joinable()) return;
  CHECK(!IsCurrentThread());
  if (last != nullptr) PostAndWait(last);
  bool wake = false;
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    wake = !std::exchange(woken_, true);
  }
  if (wake) Wake();
  thread_.join();
}

LoopVisit::LoopVisit(Loop& loop) {
  {
    const MutexLock lock(loop.mutex_);
    if (!loop.is_idle_ || loop.woken_ || std::exchange(loop.has_visitor_, true)) return;
  }
  loop_ = &loop;
  host_ = loop.owner_.exchange(std::this_thread::get_id(), std::memory_order_relaxed);
  uv_update_time(loop.uv());
}

LoopVisit::~LoopVisit() {
  if (loop_ == nullptr) return;
  if (loop_->NextTurnMs() < loop_->wakes_at_ms_) loop_->Wake();
  loop_->owner_.store(host_, std::memory_order_relaxed);
  // The loop may end as soon as the lock is free.
  const MutexLock lock(loop_->mutex_);
  loop_->has_visitor_ = false;
  loop_->visitor_left_.notify_one();
}

LoopTimer::LoopTimer(uv_loop_t* loop) { timer_.Init(this, uv_timer_init, loop); }

void LoopTimer::Once(absl::Duration delay, std::function<void()> callback) {
  Start(delay, absl::ZeroDuration(), std::move(callback));
}

void LoopTimer::Every(absl::Duration interval, std::function<void()> callback) {
  Start(interval, interval, std::move(callback));
}

void LoopTimer::AtNextSecond(std::function<void()> callback) {
  Once(absl::Milliseconds(1000 - uv_now(timer_.get()->loop) % 1000), std::move(callback));
}

void LoopTimer::Cancel() {
  CheckOwner();
  uv_timer_stop(timer_.get());
}

// A bare uv_loop_t has no Loop, and is run by the thread that has created it.
void LoopTimer::CheckOwner() {
  const auto* const loop = static_cast<const Loop*>(timer_.get()->loop->data);
  CHECK(loop == nullptr || loop->IsOwner());
}

void LoopTimer::Start(absl::Duration delay, absl::Duration repeat, std::function<void()> callback) {
  CheckOwner();
  callback_ = std::move(callback);
  const auto milliseconds = [](absl::Duration d) {
    return static_cast<uint64_t>(std::max<int64_t>(0, absl::ToInt64Milliseconds(d)));
  };
  uv_timer_start(
      timer_.get(),
      [](uv_timer_t* timer) {
        // A copy, as the callback may set the timer anew or end it.
        const std::function<void()> due = static_cast<LoopTimer*>(timer->data)->callback_;
        due();
      },
      milliseconds(delay), milliseconds(repeat));
}

}  // namespace pharos
