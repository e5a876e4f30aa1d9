#include "tests/sim/linearizable.h"

#include <algorithm>
#include <bitset>
#include <map>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "base/check.h"

namespace pharos::sim {
namespace {

using Bits = std::bitset<kOperationsMax>;

// The specification: one key and its sessions, as docs/reference/keys.md describes them.
struct Model {
  // False if the operation cannot have had its result in this state.
  bool Apply(const Operation& operation, uint64_t lock_delay) {
    using enum Operation::Kind;
    using enum Operation::Result;
    now = std::max(now, operation.begun);
    Operation::Result result = kDone;
    switch (operation.kind) {
      case kRead:
        if (operation.key != key) return false;
        break;
      case kWrite:
        key.value = operation.key.value;
        break;
      case kCreate:
        sessions[operation.session] = true;
        break;
      case kRenew:
        if (!sessions[operation.session]) result = kNoSession;
        break;
      case kEnd:
        sessions[operation.session] = false;
        if (key.holder != operation.session) break;
        key.holder = 0;
        if (operation.deletes_key) key = {};
        delayed_until = now + lock_delay;
        break;
      case kAcquire:
        result = Acquire(operation);
        break;
      case kRelease:
        if (key.holder == operation.session) {
          key = {.value = operation.key.value, .holder = 0, .lock_index = key.lock_index};
        } else {
          result = kNotHolder;
        }
        break;
    }
    return result == operation.result && now <= operation.ended;
  }

  Operation::Result Acquire(const Operation& operation) {
    using enum Operation::Result;
    if (delayed_until != 0 && operation.result == kLockDelay) return kLockDelay;
    now = std::max(now, delayed_until);
    delayed_until = 0;
    if (!sessions[operation.session]) return kNoSession;
    if (key.holder == 0) {
      key.holder = operation.session;
      ++key.lock_index;
    }
    if (key.holder != operation.session) return kNotHolder;
    key.value = operation.key.value;
    return kDone;
  }

  friend bool operator==(const Model&, const Model&) = default;

  KeyState key;
  Bits sessions;
  uint64_t now = 0;            // The earliest time at which the last operation took effect.
  uint64_t delayed_until = 0;  // The lock-delay may last longer. 0: there is none.
};

// Tries every order that the times allow, depth first.
class Search {
 public:
  Search(std::vector<Operation> history, uint64_t lock_delay) : lock_delay_(lock_delay) {
    CHECK(history.size() <= kOperationsMax);
    std::ranges::stable_sort(history, {}, &Operation::begun);
    for (const Operation& operation : history) {
      (operation.ended == Operation::kNever ? optional_ : required_).push_back(operation);
    }
  }

  bool Run() { return Continue({}, {}, 0); }

 private:
  struct State {
    Bits required;  // Those that have taken effect.
    Model model;
    friend bool operator==(const State&, const State&) = default;
  };
  struct HashState {
    size_t operator()(const State& state) const {
      return std::hash<Bits>()(state.required) * 31 + std::hash<int64_t>()(state.model.key.value);
    }
  };

  // All required operations before `first` have taken effect.
  bool Continue(const State& state, const Bits& optional, size_t first) {
    while (first < required_.size() && state.required[first]) ++first;
    if (first == required_.size()) return true;
    // Nothing new follows from a state that was reached before with fewer optional operations.
    std::vector<Bits>& seen = seen_[state];
    if (std::ranges::any_of(seen, [&](const Bits& used) { return (used & ~optional).none(); })) {
      return false;
    }
    seen.push_back(optional);

    uint64_t earliest_end = Operation::kNever;
    for (size_t i = first; i < required_.size() && required_[i].begun <= earliest_end; ++i) {
      if (state.required[i]) continue;
      earliest_end = std::min(earliest_end, required_[i].ended);
      State next = state;
      next.required[i] = true;
      if (next.model.Apply(required_[i], lock_delay_) && Continue(next, optional, first))
        return true;
    }
    for (size_t i = 0; i < optional_.size() && optional_[i].begun <= earliest_end; ++i) {
      State next = state;
      if (optional[i] || !next.model.Apply(optional_[i], lock_delay_)) continue;
      if (next.model.key == state.model.key && next.model.sessions == state.model.sessions)
        continue;
      if (Continue(next, Bits(optional).set(i), first)) return true;
    }
    return false;
  }

  const uint64_t lock_delay_;
  std::vector<Operation> required_, optional_;  // By beginning.
  std::unordered_map<State, std::vector<Bits>, HashState> seen_;
};

}  // namespace

bool IsLinearizable(std::vector<Operation> history, SessionTimes times) {
  using enum Operation::Kind;
  std::unordered_set<int64_t> read;
  std::map<size_t, Operation> expiries;  // By session.
  for (const Operation& operation : history) {
    if (operation.kind == kRead) read.insert(operation.key.value);
    const bool renews = operation.kind == kRenew && operation.ended != Operation::kNever &&
                        operation.result == Operation::Result::kDone;
    if (operation.kind != kCreate && !renews) continue;
    Operation& expiry = expiries[operation.session];
    expiry.kind = kEnd;
    expiry.session = operation.session;
    expiry.deletes_key |= operation.deletes_key;
    expiry.begun = std::max(expiry.begun, operation.begun + times.lifetime);
  }
  // A write of unknown outcome that nobody saw may come after all else, so it forbids nothing.
  std::erase_if(history, [&read](const Operation& operation) {
    return operation.kind == kWrite && operation.ended == Operation::kNever &&
           !read.contains(operation.key.value);
  });
  for (const auto& [session, expiry] : expiries) history.push_back(expiry);
  return Search(std::move(history), times.lock_delay).Run();
}

}  // namespace pharos::sim
