// What a Raft engine stores, and the interface of the disk that stores it.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/storage/blob.h"

namespace pharos::cluster {

// The values are libraft's, and are stored and sent.
enum class EntryType : uint8_t { kCommand = 1, kBarrier = 2, kConfiguration = 3 };

struct LogEntry {
  static LogEntry Make(uint64_t index, uint64_t term, EntryType type, std::string data) {
    const size_t size = data.size();
    return {index, term, type, size, std::make_shared<const std::string>(std::move(data))};
  }

  uint64_t index = 0;
  uint64_t term = 0;
  EntryType type = EntryType::kCommand;
  size_t size = 0;
  // Null if it is only on the disk. A configuration is always in memory.
  std::shared_ptr<const std::string> data;
};

struct RaftVote {
  uint64_t term = 0;
  uint64_t voted_for = 0;
  friend bool operator==(const RaftVote&, const RaftVote&) = default;
};

struct RaftSnapshot {
  uint64_t index = 0;
  uint64_t term = 0;
  std::string configuration;  // Encoded (cluster/raft/engine/raft_configuration.h).
  uint64_t configuration_index = 0;
  std::shared_ptr<Blob> image;
  std::shared_ptr<Blob> copy =
      nullptr;  // Of the image, in a second file. Only an only server has one.
};

// The whole persistent state of a server.
struct LogState {
  RaftVote vote;
  std::shared_ptr<const RaftSnapshot> snapshot;  // Null: none.
  // The log has the entries in this range. If it is empty, `last_index` is the snapshot's.
  uint64_t first_index = 1;
  uint64_t last_index = 0;
  // Ends at `last_index`. When loaded, it has all entries; in a write, those that are new.
  std::deque<LogEntry> entries;
  // Known to be committed, so a server has these entries' changes before it has a leader.
  uint64_t commit_index = 0;
};

// All calls, and the callbacks, are on the engine's thread.
class RaftDisk {
 public:
  using WriteDone = std::function<void(absl::Status)>;

  virtual ~RaftDisk() = default;
  // Called once, before the first write.
  virtual LogState Load() = 0;
  // Makes `state` the stored state, atomically and durably. One write at a time. After
  // ResourceExhausted the disk is full, and the write may be tried again.
  virtual void Write(LogState state, WriteDone done) = 0;
  // The data of a stored entry that the current write keeps. DataLoss if it is damaged.
  virtual absl::StatusOr<std::shared_ptr<const std::string>> Read(uint64_t index) = 0;
  // For Blob::Temporary: a snapshot's image must be made there.
  virtual std::string directory() const = 0;
  // What the log may still use, up to the 16 bits that Raft messages have for it.
  virtual uint16_t free_kilobytes() const = 0;
  // The same without that bound.
  virtual uint64_t free_bytes() const {
    return free_kilobytes() == UINT16_MAX ? UINT64_MAX : uint64_t{free_kilobytes()} << 10;
  }
  // Monotonic.
  virtual uint64_t NowMs() const = 0;
};

// With less free space on a majority of the voters, the leader refuses changes.
inline constexpr uint16_t kFreeKilobytesMin = 4096;

}  // namespace pharos::cluster
