// A DeadlineQueue on a loop, with one timer for all of its deadlines. On the loop's thread.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "base/containers/deadline_queue.h"
#include "base/threads/loop.h"

namespace pharos {

// What is still waiting at destruction is dropped.
template <typename Key, typename Value = std::monostate>
class DeadlineTimer {
 public:
  using Items = std::vector<std::pair<Key, Value>>;

  // `on_due` gets all that became due together, after it has left the queue.
  DeadlineTimer(uv_loop_t* loop, std::function<void(const Items&)> on_due)
      : on_due_(std::move(on_due)), timer_(loop) {}

  void Set(Key key, absl::Duration delay, Value value = {}) {
    queue_.Set(std::move(key), MonotonicTime::Now() + delay, std::move(value));
    Arm();
  }
  std::optional<Value> Take(const Key& key) { return queue_.Take(key); }

 private:
  // A timer that fires for a deadline which is gone costs less than one that is always exact.
  void Arm() {
    if (queue_.next_deadline() >= armed_) return;
    armed_ = queue_.next_deadline();
    timer_.Once(absl::Ceil(armed_ - MonotonicTime::Now(), absl::Milliseconds(1)), [this] {
      const Items due = queue_.TakeDue(MonotonicTime::Now());
      armed_ = MonotonicTime::InfiniteFuture();
      Arm();
      if (!due.empty()) on_due_(due);
    });
  }

  const std::function<void(const Items&)> on_due_;
  DeadlineQueue<Key, Value> queue_;
  MonotonicTime armed_ = MonotonicTime::InfiniteFuture();
  LoopTimer timer_;
};

// Callbacks that wait for an event, each with a time limit.
class TimedWaits {
 public:
  using Id = uint64_t;

  explicit TimedWaits(uv_loop_t* loop)
      : waits_(loop, [](const auto& due) {
          for (const auto& [id, then] : due) then();
        }) {}

  // Calls `then` once: from End, or after `limit`.
  Id Add(absl::Duration limit, std::function<void()> then) {
    waits_.Set(++last_, limit, std::move(then));
    return last_;
  }
  // These do nothing if the wait is over already.
  void End(Id id) {
    if (const auto then = waits_.Take(id)) (*then)();
  }
  void EndInNextTurn(Id id) {
    if (auto then = waits_.Take(id)) waits_.Set(id, absl::ZeroDuration(), *std::move(then));
  }

 private:
  DeadlineTimer<Id, std::function<void()>> waits_;
  Id last_ = 0;
};

}  // namespace pharos
