#include "cluster/store/save_schedule.h"

#include <algorithm>
#include <type_traits>

#include "registry/make_records.h"

namespace pharos::cluster {
namespace {

// Of the promised 10 seconds, this leaves two for the next tick and for the write.
constexpr absl::Duration kSaveAnswersInterval = absl::Seconds(8);
constexpr absl::Duration kSaveOutputInterval = absl::Minutes(10);
constexpr absl::Duration kSaveDateIntervalMin = absl::Seconds(10);
constexpr absl::Duration kSaveDateIntervalMax = absl::Hours(1);

bool DiffersOnlyInOutput(const registry::HealthCheck* before, const registry::HealthCheck* after) {
  if (before == nullptr || after == nullptr) return false;
  registry::HealthCheck updated = *before;
  updated.output = after->output;
  return SameContent(updated, *after);
}

}  // namespace

bool MayRevoke(const acl::State& before, const acl::State& after) {
  bool may_revoke = false;
  after.ForEachChanged(before, [&may_revoke](const auto&, const auto* was, const auto* is) {
    if (may_revoke) return;
    if (was == nullptr) {
      may_revoke = !std::is_same_v<decltype(was), const acl::TokenRecord*>;
    } else {
      may_revoke = is == nullptr ||
                   was->definition.SerializeAsString() != is->definition.SerializeAsString();
    }
  });
  return may_revoke;
}

SaveUrgency SaveUrgencyOf(const registry::Changes& changes, const registry::Snapshot& before,
                          const registry::Snapshot& after) {
  if (changes.replaced || (changes.acl && MayRevoke(before.acl(), after.acl())))
    return SaveUrgency::kNow;
  if (changes.nodes || changes.services || changes.queries || changes.entries || changes.acl)
    return SaveUrgency::kSoon;
  for (const std::string& name : changes.node_names) {
    const registry::NodeEntry* const was = before.FindNode(name);
    const registry::NodeEntry* const is = after.FindNode(name);
    if (was == nullptr || is == nullptr) return SaveUrgency::kSoon;
    bool is_only_output = true;
    registry::ForEachChanged(was->checks, is->checks, [&](const auto* former, const auto* check) {
      is_only_output = is_only_output && DiffersOnlyInOutput(former, check);
    });
    if (!is_only_output) return SaveUrgency::kSoon;
  }
  return SaveUrgency::kRoutine;
}

bool SaveSchedule::TakeTurn(bool has_changes, SaveUrgency urgency, MonotonicTime current_at,
                            MonotonicTime now) {
  if (is_image_failing_) unsaved_ = SaveUrgency::kSoon;
  if (!has_changes) unsaved_ = SaveUrgency::kRoutine;
  if (!has_changes && current_at == saved_date_) return false;
  urgency = std::max(urgency, unsaved_);
  const absl::Duration lag = urgency == SaveUrgency::kRoutine ? lag_max_ : absl::ZeroDuration();
  const bool is_due =
      has_changes
          ? now - saved_at_ >= std::clamp(lag, kSaveAnswersInterval, kSaveOutputInterval)
          : now - saved_date_ >= std::clamp(lag, kSaveDateIntervalMin, kSaveDateIntervalMax);
  if (!is_due && urgency != SaveUrgency::kNow) return false;
  saved_date_ = current_at;
  if (has_changes) saved_at_ = now;
  unsaved_ = SaveUrgency::kRoutine;
  return true;
}

void SaveSchedule::OnWritten(bool is_image, bool is_ok) {
  is_image_failing_ = is_image && !is_ok;
  // The lost record may have held a revocation.
  if (!is_image && !is_ok) NoteChange(SaveUrgency::kNow);
}

}  // namespace pharos::cluster
