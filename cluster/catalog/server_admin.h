// What operators ask of a server and of no other agent: backups, autopilot's settings, and changes
// of the servers.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/storage/blob.h"
#include "base/threads/loop.h"
#include "base/threads/work_queue.h"
#include "cluster/follow/catalog_stream.h"
#include "cluster/members/membership.h"
#include "cluster/raft/raft_node.h"
#include "cluster/raft/servers/autopilot.h"
#include "cluster/raft/state/image_file.h"

namespace pharos::cluster {

// From any thread. `done` is called on the raft thread or in the pool.
class ServerAdmin {
 public:
  using StatusDone = std::function<void(absl::Status)>;
  // The whole catalog, as the parts of an image (cluster/raft/state/image_file.h).
  using Backup = CatalogStream::Image;

  // On the raft thread, whose loop `loop` is. Borrows all four.
  ServerAdmin(Loop& loop, RaftNode& node, Membership& membership, const Clock& clock);
  // Cancels its work in the pool and waits for it. Call it while the raft thread still runs.
  void Stop();
  // Makes `source` fail once Stop is called. For long work that callers add to a backup or restore.
  ByteSource CancelOnStop(ByteSource source) const {
    return Cancellable(std::move(source), is_stopping_);
  }

  // With keys and the secrets of tokens.
  void TakeBackup(CatalogStream::ImageDone done) {
    Take(registry::Secrets::kPlain, std::move(done));
  }
  // Without them, for client agents.
  void TakeImage(CatalogStream::ImageDone done) {
    Take(registry::Secrets::kDigests, std::move(done));
  }
  // Replaces the catalog on all servers. If the image is damaged or foreign: DataLoss or
  // FailedPrecondition; if it does not fit into memory: ResourceExhausted. Nothing changes then.
  // `image` is read once, in the pool.
  void RestoreBackup(ByteSource image, StatusDone done);
  // If `check_index` is given and the settings were last changed at another index: Aborted.
  void SetAutopilot(const AutopilotOptions& options, std::optional<uint64_t> check_index,
                    StatusDone done);
  Membership& membership() { return membership_; }

 private:
  using Done = std::function<void(absl::StatusOr<uint64_t>)>;

  void Take(registry::Secrets secrets, CatalogStream::ImageDone done);
  void ProposeEntry(log::v1::Entry entry, Done done, uint32_t log_version = kLogVersionMin);
  void RestorePart(std::shared_ptr<const Blob> image, uint32_t log_version, std::string id,
                   uint64_t offset, StatusDone done);
  void StartNextRestore();
  // Returns the log version that the restore needs.
  absl::StatusOr<uint32_t> PrepareRestore(const ByteSource& image, const RestoreRoom& room,
                                          Blob& prepared) const;
  void CancelStalledRestore();

  Loop& loop_;
  RaftNode& node_;
  Membership& membership_;
  const Clock& clock_;
  std::atomic<bool> is_stopping_ = false;
  // Of the raft thread.
  std::unique_ptr<LoopTimer> stall_timer_;
  // The first is in progress. The room of the next depends on its outcome.
  std::deque<std::pair<ByteSource, StatusDone>> restores_;
  uint64_t restoring_bytes_ = 0;
  int stalled_seconds_ = 0;
  WorkQueue backups_;  // Makes and checks backups, which takes a while.
};

}  // namespace pharos::cluster
