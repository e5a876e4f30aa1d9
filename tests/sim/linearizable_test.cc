#include "tests/sim/linearizable.h"

#include <gtest/gtest.h>

#include <string_view>

namespace pharos::sim {
namespace {

using enum Operation::Kind;
using enum Operation::Result;
constexpr uint64_t kNever = Operation::kNever;

struct Row {
  std::string_view shows;
  std::vector<Operation> history;
  bool want;
};

Operation Write(int64_t value, uint64_t begun, uint64_t ended) {
  return {.kind = kWrite, .key = {.value = value}, .begun = begun, .ended = ended};
}
Operation Read(int64_t value, uint64_t begun, uint64_t ended) {
  return {.key = {.value = value}, .begun = begun, .ended = ended};
}

// These last from `at` until just after it.
Operation Sees(KeyState key, uint64_t at) { return {.key = key, .begun = at, .ended = at + 1}; }
// Session 1 writes 10, and session 2 writes 20.
Operation By(size_t session, Operation::Kind kind, uint64_t at, Operation::Result result = kDone) {
  return {.kind = kind,
          .key = {.value = static_cast<int64_t>(session) * 10},
          .session = session,
          .result = result,
          .begun = at,
          .ended = at + 1};
}
Operation Until(uint64_t ended, Operation operation) {
  operation.ended = ended;
  return operation;
}
Operation Deleting(Operation operation) {
  operation.deletes_key = true;
  return operation;
}

TEST(IsLinearizable, TellsHistoriesThatCouldBeFromThoseThatCouldNot) {
  const Row kRows[] = {
      {"nothing happened", {}, true},
      {"a read of what was never written", {Read(1, 0, 1)}, false},
      {"a read after a write", {Write(1, 0, 1), Read(1, 2, 3)}, true},
      {"a stale read after a write", {Write(1, 0, 1), Read(0, 2, 3)}, false},
      {"either, while it is written", {Write(1, 0, 9), Read(0, 1, 2), Read(1, 3, 4)}, true},
      {"new, then old again", {Write(1, 0, 9), Read(1, 1, 2), Read(0, 3, 4)}, false},
      {"a write of unknown outcome that was seen late",
       {Write(1, 0, kNever), Read(0, 5, 6), Read(1, 7, 8)},
       true},
      {"a write of unknown outcome that was never seen",
       {Write(1, 0, kNever), Read(0, 5, 6)},
       true},
      {"an acknowledged write that was lost",
       {Write(1, 0, 1), Write(2, 2, 3), Read(1, 4, 5)},
       false},
      {"writes side by side, in either order",
       {Write(1, 0, 5), Write(2, 0, 5), Read(2, 6, 7), Read(2, 8, 9)},
       true},
      {"writes side by side, in both orders",
       {Write(1, 0, 5), Write(2, 0, 5), Read(2, 6, 7), Read(1, 8, 9)},
       false},
  };
  for (const Row& row : kRows) EXPECT_EQ(IsLinearizable(row.history, {}), row.want) << row.shows;
}

TEST(IsLinearizable, ChecksLocks) {
  // Each history follows these. The sessions may expire from 1,000 on.
  const std::vector<Operation> start = {By(1, kCreate, 0), By(2, kCreate, 0), By(1, kAcquire, 2)};
  const Row kRows[] = {
      {"the holder is read", {Sees({10, 1, 1}, 10)}, true},
      {"the holder is lost", {Sees({10, 0, 1}, 10)}, false},
      {"a wrong LockIndex", {Sees({10, 1, 2}, 10)}, false},
      {"a second session is refused", {By(2, kAcquire, 10, kNotHolder)}, true},
      {"two holders", {By(2, kAcquire, 10)}, false},
      {"the holder acquires again", {By(1, kAcquire, 10), Sees({10, 1, 1}, 20)}, true},
      {"a release frees it",
       {By(1, kRelease, 10), By(2, kAcquire, 20), Sees({20, 2, 2}, 30)},
       true},
      {"a free lock is refused", {By(1, kRelease, 10), By(2, kAcquire, 20, kNotHolder)}, false},
      {"a release starts a delay", {By(1, kRelease, 10), By(2, kAcquire, 20, kLockDelay)}, false},
      {"acquired during the release", {Until(30, By(1, kRelease, 10)), By(2, kAcquire, 20)}, true},
      {"another session's release is refused", {By(2, kRelease, 10, kNotHolder)}, true},
      {"another session releases it", {By(2, kRelease, 10)}, false},
      {"an unknown release took effect",
       {Until(kNever, By(1, kRelease, 10)), By(2, kAcquire, 20, kNotHolder), By(2, kAcquire, 30)},
       true},
      {"an unknown release took no effect",
       {Until(kNever, By(1, kRelease, 10)), Sees({10, 1, 1}, 20)},
       true},
      {"an unknown release took effect twice",
       {Until(kNever, By(1, kRelease, 10)), Sees({10, 0, 1}, 20), By(1, kAcquire, 30),
        By(2, kAcquire, 40)},
       false},
      {"an unknown acquire took a held lock",
       {Until(kNever, By(2, kAcquire, 10)), Sees({20, 2, 2}, 20)},
       false},
      {"an end frees it after the delay",
       {By(1, kEnd, 10), Sees({10, 0, 1}, 20), By(2, kAcquire, 30, kLockDelay),
        By(2, kAcquire, 110)},
       true},
      {"acquired during the delay", {By(1, kEnd, 10), By(2, kAcquire, 100)}, false},
      {"an unknown acquire is seen during the delay",
       {By(1, kEnd, 10), Until(kNever, By(2, kAcquire, 20)), Sees({20, 2, 2}, 30)},
       false},
      {"an ended session holds it", {By(1, kEnd, 10), Sees({10, 1, 1}, 20)}, false},
      {"an ended session acquires it", {By(1, kEnd, 10), By(1, kAcquire, 200)}, false},
      {"an ended session is renewed", {By(1, kEnd, 10), By(1, kRenew, 20)}, false},
      {"an end deletes the key", {Deleting(By(1, kEnd, 10)), Sees({}, 20)}, true},
      {"an end fails to delete the key", {Deleting(By(1, kEnd, 10)), Sees({10, 0, 1}, 20)}, false},
      {"a session expires", {By(1, kRenew, 1'000, kNoSession), Sees({10, 0, 1}, 1'010)}, true},
      {"a session expires early", {By(1, kRenew, 990, kNoSession)}, false},
      {"a renewed session expires early", {By(1, kRenew, 500), Sees({10, 0, 1}, 1'400)}, false},
      {"the delay counts from the expiry",
       {By(2, kRenew, 900), Sees({10, 1, 1}, 1'200), By(2, kAcquire, 1'250)},
       false},
  };
  for (const Row& row : kRows) {
    std::vector<Operation> history = start;
    history.insert(history.end(), row.history.begin(), row.history.end());
    EXPECT_EQ(IsLinearizable(history, {.lifetime = 1'000, .lock_delay = 100}), row.want)
        << row.shows;
  }
}

}  // namespace
}  // namespace pharos::sim
