#include "cluster/catalog/replica_saver.h"

#include <malloc.h>
#include <atomic>
#include <utility>
#include <vector>

#include "absl/cleanup/cleanup.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/mutex.h"
#include "base/status_macros.h"
#include "base/storage/disk_writer.h"
#include "base/storage/store_later.h"

namespace pharos::cluster {

struct ReplicaSaver::Shared {
  Shared(const std::string& data_dir, ReplicaCounters& lent) : files(data_dir), counters(&lent) {}

  absl::Status WriteImage(absl::Time date) {
    const absl::Cleanup give_memory_back = [] { malloc_trim(0); };
    MutexLock lock(mutex);
    if (counters == nullptr) return absl::CancelledError("the agent has stopped");
    const ByteSource source = image;
    lock.Unlock();
    return files.WriteImage(source, date);
  }

  void Finish(uint64_t index, const absl::Status& written) {
    const MutexLock lock(mutex);
    if (counters == nullptr) return;
    ReportFault(FaultKind::kReplicaNotSaved, written);
    ++(written.ok() ? counters->kept : counters->keep_failures);
    needs_image = !written.ok();
    image = nullptr;
    if (written.ok()) {
      counters->kept_octets = files.bytes();
      saved_index = index;
    }
    is_writing = false;
  }

  // These three are the writer's while `is_writing`.
  ReplicaFiles files;
  uint64_t saved_index = 0;
  bool needs_image = false;
  std::atomic<bool> is_writing = false;
  Mutex mutex;
  ReplicaCounters* counters ABSL_GUARDED_BY(mutex);  // Null after Stop.
  ByteSource image ABSL_GUARDED_BY(mutex);           // Null unless one is being written.
};

ReplicaSaver::ReplicaSaver(const std::string& data_dir, CatalogFollower& follower,
                           const Clock& clock, ReplicaCounters& counters, absl::Duration max_stale)
    : shared_(std::make_shared<Shared>(data_dir, counters)),
      follower_(follower),
      clock_(clock),
      counters_(counters),
      schedule_(max_stale) {}

void ReplicaSaver::Stop() {
  FlushWritesAtStop();
  const MutexLock lock(shared_->mutex);
  shared_->counters = nullptr;
  if (shared_->image == nullptr) return;
  // The write still reads the catalog, and the writer's thread may not free it. So it stays until
  // the process exits.
  static Mutex& unfinished_mutex = *new Mutex;
  static auto& unfinished = *new std::vector<ByteSource>;
  const MutexLock unfinished_lock(unfinished_mutex);
  unfinished.push_back(shared_->image);
}

std::optional<MonotonicTime> ReplicaSaver::Load() {
  const absl::StatusOr<std::optional<absl::Time>> loaded = shared_->files.Load(follower_);
  if (!loaded.ok()) {
    PHAROS_LOG(kWarn, "agent.client", "Ignoring the stored catalog replica in %s: %s",
               shared_->files.image_path(), std::string(loaded.status().message()));
  }
  if (!loaded.ok() || !loaded->has_value()) return std::nullopt;
  const MonotonicTime current_at = clock_.FromDate(**loaded);
  counters_.kept_octets = shared_->files.bytes();
  shared_->saved_index = follower_.index();
  PHAROS_LOG(kInfo, "agent.client", "Loaded the stored catalog replica: index=%d age=%s",
             shared_->saved_index, absl::FormatDuration(clock_.Monotonic() - current_at));
  return current_at;
}

const registry::Changes& ReplicaSaver::Publish() {
  if (is_replaced_) {  // A pin would keep the whole former catalog in memory.
    schedule_.NoteChange(SaveUrgency::kNow);
    return follower_.Publish();
  }
  using Catalog = Published<registry::Snapshot>;
  const Catalog::Pin before{Catalog::ReadGuard(follower_.published())};
  const registry::Changes& changes = follower_.Publish();
  const Catalog::ReadGuard after(follower_.published());
  schedule_.NoteChange(SaveUrgencyOf(changes, *before, *after));
  return changes;
}

void ReplicaSaver::Save(MonotonicTime current_at, SaveUrgency urgency) {
  if (shared_->is_writing || !follower_.has_catalog()) return;
  if (const auto is_image = std::exchange(wrote_image_, std::nullopt))
    schedule_.OnWritten(*is_image, !shared_->needs_image);
  if (std::exchange(is_replaced_, false)) shared_->saved_index = 0;
  // Earlier versions stored the tokens of prepared queries.
  if (std::exchange(is_first_save_, false) && follower_.HasQuerySecrets()) {
    shared_->saved_index = 0;
    follower_.ForgetUnsaved();
  }
  // Local changes leave the index as it is, and are not saved.
  const bool has_changed = follower_.index() != shared_->saved_index;
  // The stored copy is missing, or may be another cluster's.
  if (shared_->saved_index == 0) urgency = std::max(urgency, SaveUrgency::kSoon);
  const bool is_revocation = schedule_.has_revocation();
  if (!schedule_.TakeTurn(has_changed, urgency, current_at, MonotonicTime::Now())) return;
  const absl::Time date = clock_.ToDate(current_at);
  const std::string& path = shared_->files.image_path();
  if (!has_changed) {
    const auto stamp = [shared = shared_, date] {
      shared->files.SetCurrentAt(date);
      return absl::OkStatus();
    };
    return DiskWriter::Shared().Write({.path = path, .run = stamp});
  }
  std::optional<std::string> changes = follower_.TakeUnsaved();
  if (changes &&
      (shared_->needs_image || !shared_->files.CanAppend(changes->size(), is_revocation)))
    changes.reset();
  const size_t bytes = changes ? changes->size() : 0;
  wrote_image_ = !changes;
  if (!changes) {
    const MutexLock lock(shared_->mutex);
    shared_->image = follower_.TakeImage(absl::ToUnixMillis(date));
  }
  auto run = [shared = shared_, index = follower_.index(), date, changes = std::move(changes)] {
    absl::Status written =
        changes ? shared->files.Append(*changes, date) : shared->WriteImage(date);
    shared->Finish(index, written);
    return written;
  };
  const auto done = [shared = shared_](const absl::Status& status) {
    if (absl::IsAborted(status)) shared->Finish(0, status);
  };
  shared_->is_writing = true;
  // After a failure, the next call saves the catalog as it is by then.
  DiskWriter::Shared().Write(
      {.path = path, .run = std::move(run), .bytes = bytes, .done = done, .is_repeatable = false});
}

}  // namespace pharos::cluster
