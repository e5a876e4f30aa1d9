#include "cluster/catalog/on_demand_catalog.h"

#include <algorithm>
#include <utility>

#include "base/mutex.h"
#include "registry/snapshot/topic.h"

namespace pharos::cluster {
namespace {

// Of which every change would have to be told.
bool IsOfTheWhole(const registry::Topic& topic) {
  return topic == registry::Topic::Nodes() || topic == registry::Topic::Services() ||
         topic == registry::Topic::Checks() || topic == registry::Topic::Entries();
}

// Of several parts, how it went with all.
struct Gathering {
  explicit Gathering(size_t parts) : missing(parts) {}
  Mutex mutex;
  size_t missing ABSL_GUARDED_BY(mutex);
  absl::Status first_error ABSL_GUARDED_BY(mutex);
  CatalogAccess::StatusDone done;
};

}  // namespace

OnDemandCatalog::OnDemandCatalog(std::string datacenter, std::unique_ptr<ReplicaCatalog> replica,
                                 std::shared_ptr<PartCache> parts)
    : datacenter_(std::move(datacenter)),
      replica_(std::move(replica)),
      parts_(std::move(parts)),
      own_changes_(replica_->OnOwnChange(
          [this](const catalog::v1::Command& command) { parts_->ApplyLocally(command); })) {}

// Both the server that is followed and what it tells have to be there.
Subscription OnDemandCatalog::OnCaughtUp(std::function<void()> listener) {
  auto told = std::make_shared<Subscription>(parts_->OnCaughtUp(listener));
  auto following = std::make_shared<Subscription>(replica_->OnCaughtUp(std::move(listener)));
  return Subscription([told, following] {
    told->End();
    following->End();
  });
}

void OnDemandCatalog::Propose(catalog::v1::Command command, Author author, Done done) {
  // Without a server, the change is applied locally, and must be visible before its outcome.
  replica_->Propose(
      std::move(command), std::move(author),
      [&parts = *parts_, done = std::move(done)](const absl::StatusOr<uint64_t>& outcome) {
        parts.AfterLocalChanges([done, outcome] { done(outcome); });
      });
}

void OnDemandCatalog::WhenReadable(ReadMode mode, StatusDone done) {
  replica_->WhenReadable(mode, std::move(done));
}

void OnDemandCatalog::WithStatus(View view, std::function<void(ConsensusStatus)> done) {
  replica_->WithStatus(view, std::move(done));
}

void OnDemandCatalog::Fetch(const std::vector<registry::Topic>& topics, StatusDone done) {
  if (std::any_of(topics.begin(), topics.end(), IsOfTheWhole)) {
    return done(absl::FailedPreconditionError(
        "this agent caches only the services that are queried (catalog_replica is \"on-demand\"); "
        "send catalog-wide requests to a server"));
  }
  {
    const Published<registry::RemoteCatalogs>::ReadGuard catalogs(parts_->published());
    const auto* const own = catalogs->Find(datacenter_);
    const auto is_there = [&](const registry::Topic& topic) {
      const auto* const part = own->parts->Find(topic);
      if (part == nullptr) return false;
      (*part)->used_ns = parts_->now_ns();
      return true;
    };
    const bool there = own != nullptr && own->parts != nullptr &&
                       std::all_of(topics.begin(), topics.end(), is_there);
    if (there || topics.empty()) return done(absl::OkStatus());
  }
  auto gathering = std::make_shared<Gathering>(topics.size());
  gathering->done = std::move(done);
  for (const registry::Topic& topic : topics) {
    parts_->Want(datacenter_, topic, [gathering](const absl::Status& status) {
      MutexLock lock(gathering->mutex);
      gathering->first_error.Update(status);
      if (--gathering->missing > 0) return;
      const absl::Status outcome = gathering->first_error;
      lock.Unlock();
      gathering->done(outcome);
    });
  }
}

std::shared_ptr<void> OnDemandCatalog::KeepFetched(const std::vector<registry::Topic>& topics) {
  auto held = std::make_shared<std::vector<std::unique_ptr<PartWatcher>>>();
  for (const registry::Topic& topic : topics) {
    if (!IsOfTheWhole(topic)) held->push_back(parts_->Watch(datacenter_, topic, [] {}));
  }
  return held;
}

}  // namespace pharos::cluster
