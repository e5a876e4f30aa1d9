// Reads and writes that wait until this agent has applied a log index. A write learns its index
// when it is committed. A read first needs one from the leader, which the owner asks for.
//
// Servers and client agents both use it. It does no I/O and reads no clock. One thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "absl/status/statusor.h"
#include "base/containers/deadline_queue.h"

namespace pharos::cluster {

// How new the catalog has to be that a read sees.
enum class ReadMode : uint8_t {
  kStale,       // As this server has it.
  kDefault,     // As the leader has it under its lease, which a partition may break for a moment.
  kConsistent,  // With every change in it that was acknowledged before the read began.
};

class PendingRequests {
 public:
  static constexpr size_t kReadsMax = 65536;

  using Done = std::function<void(absl::StatusOr<uint64_t> index)>;
  struct Read {
    ReadMode mode = ReadMode::kDefault;
    MonotonicTime deadline;
    // It is another server's, and is answered as soon as its index is known.
    bool from_peer = false;
  };

  // Read IDs count up from `first_id`.
  explicit PendingRequests(uint64_t first_id = 1) : next_id_(first_id) {}

  // `done` gets `result` once `index` is applied, or at the deadline: the write is committed even
  // if this agent cannot see it.
  void AddWrite(uint64_t index, absl::StatusOr<uint64_t> result, MonotonicTime deadline, Done done);
  // `done` gets the read's index, "No cluster leader" at the deadline, or ResourceExhausted.
  void AddRead(Read read, Done done);

  // The reads whose index nobody is asking for, by ID.
  const std::map<uint64_t, Read>& unasked() const { return unasked_; }
  // The following ignore a read that has its index or has ended.
  void MarkAsked(uint64_t id);
  void AskAgain(uint64_t id);
  void SetIndex(uint64_t id, uint64_t index);
  void Fail(uint64_t id, const absl::Status& status);
  void AskAllAgain() { unasked_.merge(asked_); }

  bool empty() const { return unasked_.empty() && asked_.empty() && by_index_.empty(); }
  void OnApplied(uint64_t index);
  void Expire(MonotonicTime now) { End(requests_.TakeDue(now), false); }
  // Ends all: writes with their result, and reads with an error.
  void Close() { End(requests_.TakeAll(), true); }

 private:
  struct Request {
    Done done;
    absl::StatusOr<uint64_t> result;
    bool is_read = false;
    uint64_t index = 0;  // Once it is known.
  };

  std::optional<Read> TakeRead(uint64_t id);
  void Answer(const Request& request, absl::StatusOr<uint64_t> result);
  void End(const std::vector<std::pair<uint64_t, Request>>& ended, bool is_closing);

  uint64_t next_id_;
  size_t reads_ = 0;
  DeadlineQueue<uint64_t, Request> requests_;
  // Each request is in exactly one of these three.
  std::map<uint64_t, Read> unasked_, asked_;
  std::set<std::pair<uint64_t, uint64_t>> by_index_;  // Index and ID.
};

}  // namespace pharos::cluster
