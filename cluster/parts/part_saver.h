// Keeps the cached parts of catalogs on disk, so that DNS answers right after a restart: an image
// (`replica/parts`), and a log of the records that have changed since (`replica/part-changes`). It
// is called on the cache's loop, encodes in the pool, and writes through the DiskWriter.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/time/time.h"
#include "base/clock.h"
#include "base/threads/loop_mailbox.h"
#include "base/threads/work_queue.h"
#include "cluster/parts/kept_parts.h"
#include "cluster/store/image_with_log.h"
#include "cluster/store/save_schedule.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {

class PartSaver {
 public:
  // A new image is written once the log is larger than the image, and than this.
  static constexpr size_t kLogBytesMin = size_t{64} << 10;
  // The same if more records than this have changed between two saves.
  static constexpr size_t kChangedRecordsMax = 16'384;

  using Key = std::pair<std::string, registry::Topic>;  // With the datacenter.
  struct Part {
    Key key;
    std::shared_ptr<const registry::Snapshot> snapshot;
    std::optional<int64_t> stale_since_ms;  // On the clock of NowMs.
  };
  struct Options {
    std::string data_dir;  // Empty: nothing is saved.
    absl::Duration max_stale;
    const Clock& clock;
    std::shared_ptr<LoopMailbox> mailbox;  // Of the cache's loop.
    std::function<std::vector<Part>()> list_parts;
    std::atomic<uint64_t>& saves;
    std::atomic<uint64_t>& failures;
  };

  explicit PartSaver(Options options);

  // As DecodeKeptParts. Damage is logged. A damaged log may have lost a revocation, so the ACLs are
  // then left out.
  std::vector<peer::v1::KeptPart> Load() const;
  // After each new snapshot of a datacenter. A revocation is saved by the next SaveIfDue.
  void NoteChanges(const std::string& datacenter, const registry::Snapshot& before,
                   const registry::Snapshot& now);
  // A part was added or evicted, or has become stale.
  void NoteChange() { has_changed_ = true; }
  bool has_revocation() const { return schedule_.has_revocation(); }
  void SaveIfDue(uint64_t now_ms);
  // Leaves only an image, which every version can read. Afterwards, only FinishEncoding is allowed.
  void SaveAtStop(uint64_t now_ms);
  // From another thread, while the loop still runs.
  void FinishEncoding() { encoder_.Stop(); }

 private:
  struct Saved {
    std::optional<int64_t> stale_since_s;  // Coarse, since each report of an age differs a little.
    std::optional<std::set<registry::PartKey>> changed = std::set<registry::PartKey>();
  };

  void Save(uint64_t now_ms, bool is_final = false);
  // Lists the parts, or only those that differ from the files, and counts them as saved.
  std::vector<ToldPart> TakeUnsaved(bool is_image, uint64_t now_ms, int64_t now_unix_ms);
  void OnWritten(bool is_image, const absl::Status& written);

  const Options options_;
  const std::shared_ptr<ImageWithLog> files_;  // Shared with the writes, which may outlive this.
  std::map<Key, Saved> saved_;
  size_t changed_records_ = 0;
  bool has_changed_ = false, needs_image_ = true, is_writing_ = false;
  SaveSchedule schedule_{options_.max_stale};
  // The snapshots that `encoder_` borrows, for each save. Only the loop may free them.
  std::list<std::set<std::shared_ptr<const registry::Snapshot>>> encoding_;
  WorkQueue encoder_;
};

}  // namespace pharos::cluster
