// What a node remembers of its pool over a restart: who was alive, and the Lamport clocks, as Serf
// writes it.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "base/storage/data_file.h"
#include "cluster/gossip/wire/serf_messages.h"

namespace pharos::gossip {

struct PoolMemory {
  std::map<std::string, std::string> alive;  // Names and addresses with ports.
  LamportTime clock = 0, event_clock = 0, query_clock = 0;
  std::string confirmed_address;     // Of this node.
  std::set<std::string> reached_by;  // The members that have reached it there.
  bool has_left = false;             // The members were forgotten because the node left.
};

// Why a node leaves its pool: it is only being stopped, or it was told to leave.
enum class LeaveReason : uint8_t { kStop, kCommand };
// After which of these a node still remembers the members, and so rejoins them.
enum class RejoinAfter : uint8_t { kNoLeave, kStop, kAnyLeave };

// Lines of others and what is malformed are passed over.
PoolMemory ParsePoolMemory(std::string_view text, RejoinAfter rejoin);

// `pool` is "local" or "remote".
DataFile MemberListFile(const std::string& data_dir, const std::string& pool);
// Whether the file was last written by a version that keeps no copies (base/storage/data_file.h).
bool IsOfOlderVersion(const DataFile& file);

// One thread. Errors of the disk cost the memory, not the pool.
class SnapshotFile {
 public:
  // Reads the file if it can, and writes it again.
  static std::unique_ptr<SnapshotFile> Open(DataFile file, RejoinAfter rejoin);

  const PoolMemory& memory() const { return memory_; }

  void SetAlive(const std::string& name, const std::string& address);
  void SetGone(const std::string& name);
  void SetClocks(LamportTime clock, LamportTime event_clock, LamportTime query_clock);
  void SetConfirmedAddress(const std::string& address, const std::set<std::string>& reached_by);
  // This node leaves on purpose. The next Open decides whether the members are forgotten.
  void SetLeft(LeaveReason reason);
  // Has the DiskWriter store what was set since the last time.
  void Flush();

 private:
  explicit SnapshotFile(DataFile file) : file_(std::move(file)) {}

  const DataFile file_;
  PoolMemory memory_;
  std::optional<LeaveReason> left_;
  bool is_changed_ = true;
  bool is_unread_ = false;
};

}  // namespace pharos::gossip
