#include "cluster/catalog/catalog_access.h"

#include <algorithm>
#include <future>
#include <utility>

#include "registry/snapshot/topic.h"

namespace pharos::cluster {

absl::StatusOr<uint64_t> CatalogAccess::ProposeAndWait(catalog::v1::Command command,
                                                       Author author) {
  std::promise<void> finished;
  absl::StatusOr<uint64_t> result;
  Propose(std::move(command), std::move(author), [&](absl::StatusOr<uint64_t> outcome) {
    result = std::move(outcome);
    finished.set_value();
  });
  finished.get_future().wait();
  return result;
}

void CatalogAccess::Fetch(const std::vector<registry::Topic>& topics, StatusDone done) {
  const auto has = [this, topics] {
    if (freshness().was_current()) return true;
    if (!freshness().is_whole()) return false;
    const Published<registry::Snapshot>::ReadGuard snapshot(published());
    return std::all_of(topics.begin(), topics.end(), [&snapshot](const registry::Topic& topic) {
      return HasAnyOf(*snapshot, topic);
    });
  };
  if (has()) return done(absl::OkStatus());
  WhenReadable(ReadMode::kDefault, [has, done = std::move(done)](const absl::Status& status) {
    done(has() ? absl::OkStatus() : status);
  });
}

// NOLINTNEXTLINE(performance-unnecessary-value-param): an override keeps it.
Subscription CatalogAccess::OnCaughtUp(std::function<void()>) { return Subscription(); }

std::shared_ptr<void> CatalogAccess::KeepFetched(const std::vector<registry::Topic>&) {
  return nullptr;
}

}  // namespace pharos::cluster
