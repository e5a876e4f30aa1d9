#include "agent/listen/visible_catalog.h"

#include <utility>

#include "acl/sees.h"
#include "base/log/log.h"
#include "registry/snapshot/topic.h"

namespace pharos::agent {
namespace {

// How soon a token that was changed, or has expired, counts for questions.
constexpr absl::Duration kLookInterval = absl::Milliseconds(500);
// Nothing announces that the ACLs of an on-demand agent are confirmed.
constexpr absl::Duration kLookIntervalWithOlderAcls = absl::Milliseconds(20);

}  // namespace

VisibleCatalog::VisibleCatalog(cluster::CatalogAccess& catalog, Source whole,
                               acl::AccessControl& access, const Clock& clock,
                               const Published<registry::RemoteCatalogs>* parts)
    : catalog_(catalog),
      whole_(whole),
      access_(access),
      clock_(clock),
      parts_(parts),
      rights_(MakeRights(false)),
      rights_to_all_(MakeRights(true)),
      source_(whole) {
  Reset();
  published_ = std::make_unique<Published<registry::Snapshot>>(shown_->MakeSnapshot());
  // It waits, as the catalog that the policy protects is published next.
  policy_ = access_.OnPolicy([this] { work_->PostAndWait([this] { Look(); }); });
  subscription_ = catalog_.Subscribe([this](const registry::Changes& changes) {
    if (!access_.enabled()) return;
    // It waits, as a part is taken to be complete as soon as it is published.
    if (parts_ != nullptr) return work_->PostAndWait([&] { OnChanges(changes); });
    work_->Post([this, changes] { OnChanges(changes); });
  });
  const auto look_soon = [this] { work_->Post([this] { Look(); }); };
  whole_freshness_ = whole_.freshness->OnChange(look_soon);
  work_->PostAndWait([this] { Look(); });
  caught_up_ = catalog_.OnCaughtUp(look_soon);
  if (parts_ == nullptr) return;
  // An on-demand agent acknowledges a registration once it is published. `whole_` has it earlier.
  publishing_ = catalog_.published().BeforeReplacing([this](const auto&, const auto&) {
    if (!access_.enabled()) return;
    work_->PostAndWait([this] {
      if (has_token_ && !acl::SeesAll(*authorizer_)) Update();
    });
  });
}

void VisibleCatalog::Stop() {
  policy_.End();
  publishing_.End();
  caught_up_.End();
  whole_freshness_.End();
  subscription_.End();
  work_->Stop();
}

VisibleCatalog::Source VisibleCatalog::source() const {
  const MutexLock lock(mutex_);
  return source_;
}

std::string VisibleCatalog::WhyNothingIsSeen() const {
  const auto has_services = [](const Source& of) {
    const Published<registry::Snapshot>::ReadGuard snapshot(*of.catalog);
    bool any = false;
    snapshot->ForEachService([&any](const registry::ServiceEntry&) { any = true; });
    return any;
  };
  // Without a leader, the servers are the cause, not the token.
  if (!has_token_) return catalog_.has_leader() ? WhyNoToken() : "";
  if (has_services(source()) || !has_services(whole_)) return "";
  return "the agent's DNS token (acl.tokens.dns, or default) cannot read any service together with "
         "its node";
}

std::string VisibleCatalog::WhyNoToken() const {
  const MutexLock lock(mutex_);
  return why_no_token_;
}

bool VisibleCatalog::LacksAcls() const {
  const MutexLock lock(mutex_);
  return !why_no_token_.empty() && token_may_exist_;
}

void VisibleCatalog::LookAgain(std::function<void()> done) {
  work_->Post([this, done = std::move(done)] {
    Look();
    done();
  });
}

dns::QuestionRights VisibleCatalog::MakeRights(bool sees_all) const {
  return {.access = access_,
          .clock = clock_,
          .has_token = has_token_,
          .whole = *whole_.catalog,
          .freshness = *whole_.freshness,
          .sees_all = sees_all};
}

bool VisibleCatalog::HasOlderAcls() const {
  if (parts_ == nullptr) return false;
  const Published<registry::RemoteCatalogs>::ReadGuard catalogs(*parts_);
  const auto* const own = catalogs->Find(access_.options().datacenter);
  return own != nullptr && own->freshness == registry::Freshness::kFresh &&
         own->FreshnessOf(registry::Topic::Acl()) > registry::Freshness::kFresh;
}

void VisibleCatalog::Look() {
  if (last_tick_ == 0 && access_.enabled()) TickIn(kLookInterval);
  // Before the snapshot, which is then at least that fresh.
  registry::Freshness freshness = whole_.freshness->load();
  const bool has_older_acls = access_.enabled() && HasOlderAcls();
  if (has_older_acls) {
    freshness = registry::Freshness::kCatchingUp;
    TickIn(kLookIntervalWithOlderAcls);
  }
  acl::AccessControl::Result found = access_.ResolveForQuestions(
      *Published<registry::Snapshot>::ReadGuard(catalog_.published()), clock_.Now());
  if (!found.ok()) return StopAnswering(found.status());
  ShowTo(*std::move(found), freshness);
  const MutexLock lock(mutex_);
  why_no_token_.clear();
}

void VisibleCatalog::TickIn(absl::Duration delay) {
  const auto tick = [this, number = ++last_tick_] {
    if (number == last_tick_) OnTick();
  };
  work_->Post(tick, delay);
}

void VisibleCatalog::OnTick() {
  TickIn(kLookInterval);
  // Not at once, or a query that began a moment earlier would find its name missing.
  if (!has_token_ && authorizer_ != acl::Authorizer::Nothing()) {
    access_.KeepForQuestions(authorizer_ = acl::Authorizer::Nothing());
    Reset();
    published_->Publish(std::make_unique<const registry::Snapshot>());
  }
  Look();
}

void VisibleCatalog::ShowTo(std::shared_ptr<const acl::Authorizer> authorizer,
                            registry::Freshness freshness) {
  const bool changed = authorizer != authorizer_;
  if (shown_from_ && authorizer->fingerprint() != authorizer_->fingerprint()) Reset();
  authorizer_ = std::move(authorizer);
  access_.KeepForQuestions(authorizer_);
  if (acl::SeesAll(*authorizer_)) {
    Choose({.catalog = whole_.catalog,
            .freshness = whole_.freshness,
            .rights = access_.enabled() ? &rights_to_all_ : nullptr});
  } else {
    // Changes may still be queued for this thread. They are needed before a name is denied.
    // And cluster::DnsCatalog can change by itself.
    const bool is_behind =
        shown_from_ && &*shown_from_ != &*Published<registry::Snapshot>::ReadGuard(*whole_.catalog);
    if (changed || is_behind || freshness != freshness_.load()) Update();
    freshness_.Set(freshness);
    Choose({.catalog = published_.get(), .freshness = &freshness_, .rights = &rights_});
  }
  has_token_ = true;
}

void VisibleCatalog::StopAnswering(const absl::Status& why) {
  const bool may_exist = absl::IsUnavailable(why);
  const std::string text =
      !absl::IsPermissionDenied(why)
          ? std::string(why.message())
          : "the agent's DNS token does not exist (acl.tokens.dns, or default)";
  bool is_news = false;
  {
    const MutexLock lock(mutex_);
    is_news = std::exchange(why_no_token_, text) != text;
    token_may_exist_ = may_exist;
  }
  // It is as if nothing were known: whoever asks is told to ask another agent.
  has_token_ = false;
  freshness_.Set(registry::Freshness::kAbsent);
  Choose({.catalog = published_.get(), .freshness = &freshness_, .rights = &rights_});
  if (!is_news) return;
  if (may_exist) {
    PHAROS_LOG(kInfo, "agent.dns", "DNS is waiting for its token: %s", text);
  } else {
    PHAROS_LOG(kError, "agent.dns", "DNS cannot resolve catalog names: %s", text);
  }
}

void VisibleCatalog::Choose(const Source& source) {
  {
    const MutexLock lock(mutex_);
    if (source_ == source) return;
    source_ = source;
  }
  chosen_.Emit(source);
}

void VisibleCatalog::OnChanges(const registry::Changes& changes) {
  if (changes.acl || changes.replaced) Look();
  if (!has_token_ || acl::SeesAll(*authorizer_)) return;
  if (!changes.node_names.empty() || changes.queries || changes.entries) Update();
}

void VisibleCatalog::Reset() {
  const auto may_read = [this](acl::Resource resource, std::string_view name) {
    return authorizer_->May(resource, acl::Level::kRead, name);
  };
  shown_ = std::make_unique<registry::FilteredCatalog>(
      access_.options().datacenter,
      registry::FilteredCatalog::Filter{
          .node = [may_read](auto& node) { return may_read(acl::Resource::kNode, node.name); },
          .service =
              [may_read](auto& service) { return may_read(acl::Resource::kService, service.name); },
          .steered_name = std::bind_front(may_read, acl::Resource::kService)});
  shown_from_ = {};
}

void VisibleCatalog::Update() {
  using Catalog = Published<registry::Snapshot>;
  // May take a while, which no guard should.
  Catalog::Pin from{Catalog::ReadGuard(*whole_.catalog)};
  const registry::Snapshot empty;
  if (const absl::Status copied = shown_->Update(shown_from_ ? *shown_from_ : empty, *from);
      !copied.ok()) {
    PHAROS_LOG(kError, "agent.dns", "Cannot apply a catalog change to DNS: %s",
               std::string(copied.message()));
  }
  shown_from_ = std::move(from);
  published_->Publish(shown_->MakeSnapshot());
}

}  // namespace pharos::agent
