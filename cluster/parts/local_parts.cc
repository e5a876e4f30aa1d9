#include "cluster/parts/local_parts.h"

#include "absl/strings/str_format.h"

namespace pharos::cluster {

LocalParts::LocalParts(const Published<registry::Snapshot>& published,
                       PartFeed::ResolveViewer resolve_viewer)
    : published_(published), feed_(std::make_shared<PartFeed>(std::move(resolve_viewer))) {
  SetStaleSince(0);
}

void LocalParts::Stop() {
  const MutexLock lock(mutex_);
  is_stopped_ = true;
  Advance(false);
}

void LocalParts::SetStaleSince(uint64_t since_ms) {
  PartFeed::Standing standing{.is_there = true};
  if (since_ms != 0) standing.stale_since_ms = static_cast<int64_t>(since_ms);
  feed_->SetStanding(standing);
}

void LocalParts::Advance(bool is_needed) {
  using Snapshots = Published<registry::Snapshot>;
  const bool pins = is_needed && !is_stopped_;
  is_pinned_.exchange(pins ? 1 : 0);
  Snapshots::Pin next;
  if (pins) next = Snapshots::Pin(Snapshots::ReadGuard(published_));
  feed_->Advance(pins ? &*next : nullptr);
  pin_ = std::move(next);
}

void LocalParts::Wake() {
  {
    const MutexLock lock(mutex_);
    Advance(feed_->has_readers());
  }
  feed_->Wake();
}

absl::StatusOr<std::unique_ptr<PartReader>> LocalParts::Open(const registry::Topic& topic,
                                                             std::shared_ptr<PartAudience> audience,
                                                             uint64_t id) {
  if (!registry::IsPart(topic)) {
    return absl::InvalidArgumentError(absl::StrFormat(
        "\"%s\" is not a catalog topic; expected s, m, n or w followed by a name, or A, Q or I",
        topic.text()));
  }
  const MutexLock lock(mutex_);
  // A first lookup sees every acknowledged write. The publisher has the other readers woken.
  Advance(true);
  return feed_->Open(topic, std::move(audience), id);
}

}  // namespace pharos::cluster
