// Gives readers the parts of one datacenter's catalog (registry/copies/part_records.h): first
// whole, in pieces, and then change by change. Nothing is queued. A reader holds only the keys that
// have changed, and its records are encoded from the newest snapshot when it asks. Any thread; it
// reads no clock.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "absl/status/statusor.h"
#include "acl/authorizer.h"
#include "base/memory/memory_budget.h"
#include "base/mutex.h"
#include "cluster/parts/part_watcher.h"
#include "proto/peer.pb.h"
#include "registry/copies/part_records.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

// What the readers of one call have in common. Its readers and pending wake-ups share it.
class PartAudience {
 public:
  // Changed keys up to this size are part of the call's own cost. More are a cache, up to the
  // maximum. A reader whose key has no room gets its whole part again.
  static constexpr size_t kFreeKeyBytes = size_t{8} << 10, kKeyBytesMax = size_t{1} << 20;

  struct Options {
    std::string viewer{};  // As in PartsRequest.
    // A neighbor's data are never passed on, so that two servers cannot keep each other's copy
    // fresh. A part that begins to come from a neighbor is reported as stale, once.
    bool only_direct = false;
    std::function<void()> wake{};  // Called by PartFeed::Wake, also after the readers have ended.
  };

  explicit PartAudience(Options options, MemoryBudget& budget = MemoryBudget::Shared())
      : options_(std::move(options)), share_(MemoryShare::Cache{"changed keys"}, budget) {}

  // The IDs of the readers that may have news since the last call.
  std::set<uint64_t> TakeMarked();

 private:
  friend class PartFeed;

  void Mark(uint64_t id, bool is_marked);
  bool HoldKeys(size_t bytes);
  void ReleaseKeys(size_t bytes);

  const Options options_;
  Mutex mutex_;
  std::set<uint64_t> marked_ ABSL_GUARDED_BY(mutex_);
  size_t key_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  MemoryShare share_ ABSL_GUARDED_BY(mutex_);
};

class PartReader;

// Its readers share it, because they may outlive its owner.
class PartFeed : public std::enable_shared_from_this<PartFeed> {
 public:
  // The permissions of a viewer. While they stay the same, so does the object.
  using ResolveViewer = std::function<std::shared_ptr<const acl::Authorizer>(
      const acl::State& state, const std::string& digest)>;
  // Whether an update of `bytes` may get another record. `is_whole`: it is a piece of a whole part.
  using HasRoom = absl::FunctionRef<bool(size_t bytes, bool is_whole)>;

  struct Standing {
    bool is_there = false;  // Otherwise readers wait.
    bool is_direct = true;  // It came from its datacenter, and not by way of a neighbor.
    std::optional<int64_t> stale_since_ms{};
    friend bool operator==(const Standing&, const Standing&) = default;
  };

  // Without `resolve_viewer`, the snapshots are already filtered, and viewers are ignored.
  explicit PartFeed(ResolveViewer resolve_viewer = nullptr)
      : resolve_viewer_(std::move(resolve_viewer)) {}

  std::unique_ptr<PartReader> Open(const registry::Topic& topic,
                                   std::shared_ptr<PartAudience> audience, uint64_t id);

  // Borrows `snapshot` until the next call returns. While it is null, readers wait.
  void Advance(const registry::Snapshot* snapshot);
  // After a change of permissions that is not in the snapshot.
  void UpdateViewers();
  // The first is for all parts that have no standing of their own.
  void SetStanding(const Standing& standing);
  void SetStanding(const registry::Topic& topic, const std::optional<Standing>& standing);
  // Ends the present readers of a part for which there is no room.
  void Refuse(const registry::Topic& topic);
  // Wakes the audiences that the calls above have affected.
  void Wake();

  bool has_readers();
  bool IsWatched(const registry::Topic& topic);
  // The parts that have readers and are not there.
  std::vector<registry::Topic> Lacking();

 private:
  friend class PartReader;
  struct Part {
    std::set<PartReader*> readers;
    std::optional<Standing> standing;
    // Of a part without nodes, whose records the snapshot does not keep in order.
    std::unique_ptr<std::set<registry::PartKey>> keys;
  };
  using Parts = std::map<registry::Topic, Part>;

  void Close(PartReader& reader);
  absl::StatusOr<bool> Next(PartReader& reader, uint64_t now_ms, HasRoom has_room,
                            peer::v1::PartUpdate& update);

  void Notify(PartReader& reader) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void RestartAndNotify(PartReader& reader) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnChange(const registry::PartChange& change) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void ResolveViewers() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void WriteRecords(PartReader& reader, HasRoom has_room, peer::v1::PartUpdate& update)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  static void DropChanges(PartReader& reader);

  const ResolveViewer resolve_viewer_;
  Mutex mutex_;  // Also guards the readers.
  const registry::Snapshot* snapshot_ ABSL_GUARDED_BY(mutex_) = nullptr;
  Standing standing_ ABSL_GUARDED_BY(mutex_);
  Parts parts_ ABSL_GUARDED_BY(mutex_);
  size_t reader_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::set<PartReader*> viewers_ ABSL_GUARDED_BY(mutex_);  // The readers that have a viewer.
  std::set<std::shared_ptr<PartAudience>> to_wake_ ABSL_GUARDED_BY(mutex_);
};

class PartReader : public PartWatcher {
 public:
  ~PartReader() override { feed_->Close(*this); }

  // Fills `update`, or returns false if there is no news. If more is left, the reader is marked in
  // its audience. An error ends the reader: ResourceExhausted after PartFeed::Refuse.
  absl::StatusOr<bool> Next(uint64_t now_ms, PartFeed::HasRoom has_room,
                            peer::v1::PartUpdate& update) {
    return feed_->Next(*this, now_ms, has_room, update);
  }

 private:
  friend class PartFeed;
  PartReader() = default;

  std::shared_ptr<PartFeed> feed_;
  std::shared_ptr<PartAudience> audience_;
  uint64_t id_ = 0;
  PartFeed::Parts::iterator part_;
  std::shared_ptr<const acl::Authorizer> rights_;  // Null without a viewer.
  std::set<registry::PartKey> changed_;
  registry::PartKey next_;  // Where the whole part, or else `changed_`, continues.
  bool needs_whole_ = true, is_in_whole_ = false, has_more_ = false;
  bool needs_standing_ = false, was_direct_ = false, is_refused_ = false;
};

// Opens a reader of any datacenter's part. NotFound for an unknown datacenter, InvalidArgument for
// a topic that is no part, and Unavailable while the server is behind.
using OpenPart = std::function<absl::StatusOr<std::unique_ptr<PartReader>>(
    const std::string& datacenter, const registry::Topic& topic,
    std::shared_ptr<PartAudience> audience, uint64_t id)>;

}  // namespace pharos::cluster
