// Callbacks that wait for an event, each with a time limit. Used on the loop's thread only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "absl/time/time.h"
#include "base/loop.h"

namespace pharos::agent {

class TimedWaits {
 public:
  using Id = uint64_t;

  explicit TimedWaits(Loop& loop) : loop_(loop) {}

  // Calls `then` once: from End, or after `limit`. Waits that remain at destruction are dropped.
  Id Add(absl::Duration limit, std::function<void()> then) {
    const Id id = ++last_;
    Wait& wait = waits_[id];
    wait = {.then = std::move(then), .timer = std::make_unique<LoopTimer>(loop_.uv())};
    wait.timer->Once(limit, [this, id] { End(id); });
    return id;
  }

  // Does nothing if the wait is over already.
  void End(Id id) {
    const auto wait = waits_.extract(id);
    if (!wait.empty()) wait.mapped().then();
  }

 private:
  struct Wait {
    std::function<void()> then;
    std::unique_ptr<LoopTimer> timer;
  };

  Loop& loop_;
  Id last_ = 0;
  std::map<Id, Wait> waits_;
};

}  // namespace pharos::agent
