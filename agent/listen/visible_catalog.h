// The catalog as questions may see it. What the token does not let them see is not in it, so that
// answering costs what it costs without access control, and a name that is hidden is like one that
// does not exist. Where the token sees everything, questions are answered from the catalog itself.
// While it is not known what the token may read, no name is denied.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "acl/access_control.h"
#include "base/clock.h"
#include "base/mutex.h"
#include "base/subscription.h"
#include "base/threads/published.h"
#include "base/threads/work_queue.h"
#include "cluster/catalog/catalog_access.h"
#include "dns/answer/question_rights.h"
#include "registry/copies/filtered_catalog.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/remote_catalogs.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

// It is updated in the pool.
class VisibleCatalog {
 public:
  // What questions are answered from, and how far that may be believed.
  struct Source {
    const Published<registry::Snapshot>* catalog = nullptr;
    const registry::SharedFreshness* freshness = nullptr;
    const dns::QuestionRights* rights = nullptr;  // Null while ACLs are off.
    friend bool operator==(const Source&, const Source&) = default;
  };
  // `whole` is the catalog itself. What is borrowed outlives this. When it returns, source() is
  // what the token sees now. `parts` is null unless this is an on-demand agent.
  VisibleCatalog(cluster::CatalogAccess& catalog, Source whole, acl::AccessControl& access,
                 const Clock& clock, const Published<registry::RemoteCatalogs>* parts);
  // Ends the updates. What it has published stays readable.
  void Stop();
  ~VisibleCatalog() { Stop(); }

  // From any thread.
  Source source() const;
  // From any thread: why the token lets questions see no service at all; empty if it does, or there
  // is none.
  std::string WhyNothingIsSeen() const;
  // From any thread: why the token is unknown or does not exist; empty if DNS can answer with it.
  std::string WhyNoToken() const;
  // From any thread: whether that is because the agent cannot verify the token.
  bool LacksAcls() const;
  // From any thread: looks at the token anew, and calls `done` in the pool once it counts.
  void LookAgain(std::function<void()> done);
  // What is posted here runs once DNS sees all changes that were published before.
  const std::shared_ptr<WorkQueue>& queue() const { return work_; }
  // Calls `listener` in the pool whenever questions are to be answered from something else from
  // now on.
  Subscription OnSource(std::function<void(const Source&)> listener) {
    return chosen_.Add(std::move(listener));
  }

 private:
  dns::QuestionRights MakeRights(bool sees_all) const;
  void Look();
  void TickIn(absl::Duration delay);
  void OnTick();
  void ShowTo(std::shared_ptr<const acl::Authorizer> authorizer, registry::Freshness freshness);
  void StopAnswering(const absl::Status& why);
  // An on-demand agent receives the ACLs separately, and may have older ones than services.
  bool HasOlderAcls() const;
  void OnChanges(const registry::Changes& changes);
  // Begins again with an empty catalog.
  void Reset();
  // Applies what has changed since the last call, and publishes it.
  void Update();
  void Choose(const Source& source);

  cluster::CatalogAccess& catalog_;
  const Source whole_;
  acl::AccessControl& access_;
  const Clock& clock_;
  std::atomic<bool> has_token_{false};
  const Published<registry::RemoteCatalogs>* const parts_;
  const dns::QuestionRights rights_, rights_to_all_;

  // Only for `work_`.
  std::shared_ptr<const acl::Authorizer> authorizer_ = acl::Authorizer::Nothing();  // Of shown_.
  std::unique_ptr<registry::FilteredCatalog> shown_;
  // What shown_ was last made from; empty: it is empty.
  Published<registry::Snapshot>::Pin shown_from_;
  std::unique_ptr<Published<registry::Snapshot>> published_;
  registry::SharedFreshness freshness_{registry::Freshness::kAbsent};
  Signal<const Source&> chosen_;
  uint64_t last_tick_ = 0;  // Ticks with a lower number are canceled.
  Subscription subscription_, caught_up_, publishing_, policy_, whole_freshness_;

  mutable Mutex mutex_;
  Source source_ ABSL_GUARDED_BY(mutex_);
  std::string why_no_token_ ABSL_GUARDED_BY(mutex_);
  bool token_may_exist_ ABSL_GUARDED_BY(mutex_) = false;
  const std::shared_ptr<WorkQueue> work_ = std::make_shared<WorkQueue>("dns-catalog");
};

}  // namespace pharos::agent
