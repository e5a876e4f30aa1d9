#include "cluster/catalog/replica_saver.h"

#include <malloc.h>
#include <functional>
#include <utility>

#include "absl/cleanup/cleanup.h"
#include "base/log.h"
#include "base/status_macros.h"
#include "base/trouble.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kSaveInterval = absl::Seconds(10);

}  // namespace

std::optional<MonotonicTime> ReplicaSaver::Load() {
  const absl::StatusOr<std::optional<absl::Time>> loaded = files_.Load(follower_);
  if (!loaded.ok()) {
    PHAROS_LOG(kWarn, "agent.client", "Ignoring the stored catalog replica in %s: %s",
               files_.image_path(), std::string(loaded.status().message()));
  }
  if (!loaded.ok() || !loaded->has_value()) return std::nullopt;
  const MonotonicTime current_at = clock_.FromDate(**loaded);
  counters_.kept_octets = files_.bytes();
  saved_index_ = follower_.index();
  PHAROS_LOG(kInfo, "agent.client", "Loaded the stored catalog replica: index=%d age=%s",
             saved_index_, absl::FormatDuration(clock_.Monotonic() - current_at));
  return current_at;
}

void ReplicaSaver::Save(MonotonicTime current_at, bool is_last) {
  if (is_writing_ || !follower_.has_catalog()) return;
  if (std::exchange(is_replaced_, false)) saved_index_ = 0;
  // Earlier versions stored the tokens of prepared queries.
  if (std::exchange(is_first_save_, false) && follower_.HasQuerySecrets()) {
    saved_index_ = 0;
    follower_.ForgetUnsaved();
  }
  const bool has_changed = follower_.index() != saved_index_;
  const MonotonicTime now = MonotonicTime::Now();
  if (!is_last && now - (has_changed ? saved_at_ : stamped_at_) < kSaveInterval) return;
  stamped_at_ = now;
  const absl::Time date = clock_.ToDate(current_at);
  if (!has_changed) return files_.SetCurrentAt(date);
  saved_at_ = now;
  std::function<absl::Status()> write;
  std::optional<std::string> changes = follower_.TakeUnsaved();
  if (changes && files_.CanAppend(changes->size())) {
    write = [this, date, changes = *std::move(changes)] { return files_.Append(changes, date); };
  } else {
    write = [this, date, source = follower_.TakeImage(absl::ToUnixMillis(date))] {
      // The image takes as much memory as the catalog.
      const absl::Cleanup give_memory_back = [] { malloc_trim(0); };
      ASSIGN_OR_RETURN(const std::string image, ReadAll(source));
      return files_.WriteImage(image, date);
    };
  }
  is_writing_ = true;
  writer_.Post([this, index = follower_.index(), write = std::move(write)] {
    const absl::Status written = write();
    ReportTrouble("agent.client", "Cannot save the catalog replica", written);
    ++(written.ok() ? counters_.kept : counters_.keep_failures);
    if (written.ok()) {
      counters_.kept_octets = files_.bytes();
      saved_index_ = index;
    }
    is_writing_ = false;
  });
}

}  // namespace pharos::cluster
