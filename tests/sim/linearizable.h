// Whether a history of operations on one key, and on the sessions that lock it, could have happened
// one after the other, each at some moment between its beginning and its end.
// Source: Wing and Gong, "Testing and Verifying Concurrent Objects" (1993), with the memory of
// Lowe, "Testing for linearizability" (2017), as in porcupine.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <vector>

namespace pharos::sim {

inline constexpr size_t kOperationsMax = 1024;

// What a read returns. All is 0 while the key does not exist.
struct KeyState {
  int64_t value = 0;
  size_t holder = 0;  // A session; 0: not locked.
  uint64_t lock_index = 0;
  friend bool operator==(const KeyState&, const KeyState&) = default;
};

struct Operation {
  static constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();
  // kWrite is for keys that are never locked. kEnd destroys or invalidates a session.
  enum class Kind : uint8_t { kRead, kWrite, kCreate, kRenew, kEnd, kAcquire, kRelease };
  enum class Result : uint8_t { kDone, kNotHolder, kNoSession, kLockDelay };

  Kind kind = Kind::kRead;
  KeyState key = {};         // What was read, or the value to write.
  size_t session = 0;        // From 1, below kOperationsMax. Each is created once.
  bool deletes_key = false;  // The session's behavior, for kCreate and kEnd.
  Result result = Result::kDone;
  uint64_t begun = 0;
  uint64_t ended = kNever;  // kNever: nobody knows whether it took effect, or will.
};

// The least that each may last, in the unit of the history's times.
struct SessionTimes {
  uint64_t lifetime = 0;  // After the creation or the last renewal; then it may expire.
  uint64_t lock_delay = 0;
};

// At most kOperationsMax operations, with one more counted for each session.
bool IsLinearizable(std::vector<Operation> history, SessionTimes times);

}  // namespace pharos::sim
