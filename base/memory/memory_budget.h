// The memory that work in flight may use: requests, responses, connections, streams and caches.
// Whatever clients can make large or numerous holds a MemoryShare, and takes it before it
// allocates. Stored state has its own limit.
//
// The budget is half of the memory that the process has left, and has three parts, so that none can
// crowd out another. One client gets at most two thirds of each.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <string>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/mutex.h"
#include "base/threads/work_queue.h"
#include "base/times.h"

namespace pharos {

enum class MemoryPart : uint8_t {
  kReserve,  // A quarter, for small shares. They use kLarge too once it is full.
  kLarge,    // Five eighths.
  kCaches,   // An eighth.
};
inline constexpr size_t kMemoryParts = 3;

// A share up to this size is small: 64 KiB, and room for the buffers around them.
inline constexpr size_t kSmallShareBytes = size_t{128} << 10;

class MemoryShare;

// Thread-safe. It outlives its shares.
class MemoryBudget {
 public:
  struct Options {
    // The memory that the process has not used yet. Asked a few times per second while shares grow.
    std::function<uint64_t()> left_bytes;
    uint64_t bytes_min = 0;
    absl::Duration wait = absl::Seconds(3);
  };
  struct Figures {
    std::array<uint64_t, kMemoryParts> used_bytes{}, max_bytes{};
    size_t waiting = 0;
    uint64_t refused = 0;  // Not counting caches.
  };
  using Granted = absl::StatusOr<std::shared_ptr<MemoryShare>>;

  // The budget of this process.
  static MemoryBudget& Shared();
  explicit MemoryBudget(Options options) : options_(std::move(options)) {}

  // Waits briefly for a share. `done` is called once: before Wait returns if there is room, or if
  // there never can be, and otherwise on a pool thread. Errors are ResourceExhausted.
  void Wait(std::string client, size_t bytes, std::function<void(Granted)> done);
  // The same for a share that exists. Nobody may use it meanwhile.
  static void Wait(std::shared_ptr<MemoryShare> share, size_t bytes,
                   std::function<void(Granted)> done);
  // The error for a share of this size that has found no room. It says whether a retry can succeed.
  absl::Status DescribeRefusal(size_t bytes);
  // For a refusal that does not come from Wait or MemoryShare::Resize.
  void CountRefusal();
  // The most that one client can hold for large work.
  uint64_t LargestShare();
  Figures Read();

 private:
  friend class MemoryShare;
  struct Waiter {
    std::shared_ptr<MemoryShare> share;
    size_t bytes;
    MonotonicTime deadline;
    std::function<void(Granted)> done;
  };
  struct Account {
    uint64_t bytes = 0;
    absl::flat_hash_map<std::string, uint64_t> by_client;
  };

  void MeasureIfOld();
  uint64_t MaxBytes(MemoryPart part) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Fits(const MemoryShare& share, MemoryPart part, size_t bytes) const
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // False, with the share unchanged, if there is no room and it is not forced.
  bool Set(MemoryShare& share, size_t bytes, bool force) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void AddWaiter(std::shared_ptr<MemoryShare> share, size_t bytes,
                 std::function<void(Granted)> done);
  absl::Status Refuse(size_t bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ServeWaiters();
  void Tick();

  const Options options_;
  Mutex mutex_;
  uint64_t total_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  MonotonicTime next_measurement_ ABSL_GUARDED_BY(mutex_);
  std::array<Account, kMemoryParts> accounts_ ABSL_GUARDED_BY(mutex_);
  std::list<Waiter> waiters_ ABSL_GUARDED_BY(mutex_);
  bool is_serving_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_ticking_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t refused_ ABSL_GUARDED_BY(mutex_) = 0;
  WorkQueue queue_;
};

// Bytes of a budget, which are returned when it is destroyed. One thread at a time uses it. It
// starts empty.
class MemoryShare {
 public:
  // `client` is who causes the work: an IP address without a port, or empty for a Unix socket.
  explicit MemoryShare(std::string client, MemoryBudget& budget = MemoryBudget::Shared())
      : budget_(budget), client_(std::move(client)) {}
  // For a cache, which evicts when it cannot grow. Caches with the same name count as one client.
  struct Cache {
    const char* name;
  };
  explicit MemoryShare(Cache cache, MemoryBudget& budget = MemoryBudget::Shared())
      : budget_(budget), client_(cache.name), part_(MemoryPart::kCaches) {}
  ~MemoryShare() { ForceResize(0); }
  MemoryShare(const MemoryShare&) = delete;
  MemoryShare& operator=(const MemoryShare&) = delete;

  size_t bytes() const { return bytes_; }
  const std::string& client() const { return client_; }
  MemoryBudget& budget() const { return budget_; }

  // False, with nothing changed, if there is no room now. Shrinking always succeeds.
  [[nodiscard]] bool TryResize(size_t bytes);
  // The same for a caller that passes the refusal on to its client. It is ResourceExhausted, is
  // counted, and says whether a retry can succeed.
  absl::Status Resize(size_t bytes);
  // For memory that exists already, or cannot be refused. Other work then finds less room.
  void ForceResize(size_t bytes);

 private:
  friend class MemoryBudget;

  MemoryBudget& budget_;
  const std::string client_;
  MemoryPart part_ = MemoryPart::kReserve;
  size_t bytes_ = 0;
};

}  // namespace pharos
