// How one part tells others of what happens to it. Whoever listens holds a token, and is not called
// any more once that is gone: nobody has to be told that the listener ends.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/mutex.h"

namespace pharos {

// Ends something when it is destroyed, or when another token is put in its place.
class [[nodiscard]] Subscription {
 public:
  Subscription() = default;
  // Calls `end` once, on the thread that ends the token.
  explicit Subscription(std::function<void()> end) : end_(std::move(end)) {}
  ~Subscription() { End(); }
  Subscription(Subscription&& other) noexcept : end_(std::exchange(other.end_, nullptr)) {}
  Subscription& operator=(Subscription&& other) noexcept {
    std::function<void()> next = std::exchange(other.end_, nullptr);
    End();
    end_ = std::move(next);
    return *this;
  }

  void End() {
    if (const std::function<void()> end = std::exchange(end_, nullptr)) end();
  }

 private:
  std::function<void()> end_;
};

// Ends tokens in the reverse order of their addition. As the last member of an owner of several
// threads, it stops each before those that were started earlier, and all before any member that
// they use is destroyed. One thread.
class StopList {
 public:
  StopList() = default;
  StopList(const StopList&) = delete;
  StopList& operator=(const StopList&) = delete;
  ~StopList() { StopAll(); }

  void StopAll() {
    while (!tokens_.empty()) tokens_.pop_back();
  }

  void Add(Subscription token) { tokens_.push_back(std::move(token)); }
  // Calls part.Stop().
  void AddStopOf(auto& part) {
    Add(Subscription([&part] { part.Stop(); }));
  }
  // For a part that stops when it is destroyed, and that no other thread uses.
  void AddResetOf(auto& pointer) {
    Add(Subscription([&pointer] { pointer.reset(); }));
  }

 private:
  std::vector<Subscription> tokens_;
};

// All calls from any thread, but not from within a listener of the same signal.
template <typename... Args>
class Signal {
 public:
  using Listener = std::function<void(Args...)>;

  // Calls `listener` for whatever is emitted while the token lives. The end of the token waits for
  // a call that is under way. The token may outlive the signal.
  Subscription Add(Listener listener) {
    const MutexLock lock(state_->mutex);
    const uint64_t number = ++state_->last_number;
    state_->listeners.emplace(number, std::move(listener));
    state_->count = state_->listeners.size();
    return Subscription([state = state_, number] {
      const MutexLock ending(state->mutex);
      state->listeners.erase(number);
      state->count = state->listeners.size();
    });
  }

  // Calls the listeners one after the other, in the order in which they came.
  void Emit(Args... args) const {
    // Even without listeners: one that is being added is called, or its owner sees the change.
    const MutexLock lock(state_->mutex);
    for (const auto& [number, listener] : state_->listeners) listener(args...);
  }

  bool has_listeners() const { return state_->count.load(std::memory_order_acquire) > 0; }

 private:
  struct State {
    Mutex mutex;
    std::map<uint64_t, Listener> listeners ABSL_GUARDED_BY(mutex);
    uint64_t last_number ABSL_GUARDED_BY(mutex) = 0;
    std::atomic<size_t> count{0};
  };
  // Shared with the tokens.
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace pharos
