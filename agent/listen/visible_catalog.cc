#include "agent/listen/visible_catalog.h"

#include <utility>

#include "acl/sees.h"
#include "base/log.h"

namespace pharos::agent {
namespace {

// How soon a token that was changed, or has expired, counts for questions.
constexpr absl::Duration kLookInterval = absl::Milliseconds(500);

}  // namespace

VisibleCatalog::VisibleCatalog(cluster::CatalogAccess& catalog, Source whole,
                               const acl::AccessControl& access, const Clock& clock, bool on_demand)
    : catalog_(catalog),
      whole_(whole),
      access_(access),
      clock_(clock),
      on_demand_(on_demand),
      rights_(MakeRights(false)),
      rights_to_all_(MakeRights(true)),
      source_(whole),
      loop_(std::make_unique<Loop>("dns-catalog")),
      mailbox_(std::make_shared<LoopMailbox>(*loop_)) {
  loop_->PostAndWait([this] {
    Reset();
    published_ = std::make_unique<Published<registry::Snapshot>>(shown_->MakeSnapshot());
  });
  // It waits, as the catalog that the policy protects is published next.
  policy_ = access_.OnPolicy([this] { loop_->PostAndWait([this] { Look(); }); });
  subscription_ = catalog_.Subscribe([this](const registry::Changes& changes) {
    if (!access_.enabled()) return;
    // It waits, as a part is taken to be complete as soon as it is published.
    if (on_demand_) return loop_->PostAndWait([&] { OnChanges(changes); });
    LoopMailbox::Post(mailbox_, [this, changes] { OnChanges(changes); });
  });
  loop_->PostAndWait([this] { Look(); });
  caught_up_ = catalog_.OnCaughtUp([this] { LoopMailbox::Post(mailbox_, [this] { Look(); }); });
}

void VisibleCatalog::Stop() {
  if (std::exchange(stopped_, true)) return;
  policy_.End();
  caught_up_.End();
  subscription_.End();
  mailbox_->Close();
  loop_->Stop([this] {
    timer_.reset();
    published_.reset();
    shown_.reset();
    shown_from_ = {};
  });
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
  if (has_services(source()) || !has_services(whole_)) return "";
  if (!has_token_ && !HasAllTokens()) return "";  // The servers are the cause, not the token.
  return std::string("the agent's DNS token (acl.tokens.dns, or default) ") +
         (has_token_ ? "cannot read any service together with its node" : "does not exist");
}

bool VisibleCatalog::HasAllTokens() const {
  return access_.HasAllTokens(
      Published<registry::Snapshot>::ReadGuard(catalog_.published())->acl());
}

void VisibleCatalog::LookAgain(std::function<void()> done) {
  LoopMailbox::Post(mailbox_, [this, done = std::move(done)] {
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

acl::AccessControl::Result VisibleCatalog::FindToken(const registry::Snapshot& catalog) const {
  // An on-demand agent may have services before it knows what the anonymous token may read.
  if (on_demand_ && catalog.acl().index() == 0 && access_.policy() == acl::Policy::kDeny) {
    return absl::UnavailableError("ACL tokens have not been received yet");
  }
  return access_.Resolve(catalog, access_.own_token(acl::OwnToken::kDns), clock_.Now());
}

void VisibleCatalog::Look() {
  if (!access_.enabled()) {
    has_token_ = true;
    authorizer_ = acl::Authorizer::Everything();
    if (shown_from_) Reset();
    return Choose(whole_);
  }
  if (timer_ == nullptr) {
    timer_ = std::make_unique<LoopTimer>(loop_->uv());
    timer_->Every(kLookInterval, [this] { Look(); });
  }
  acl::AccessControl::Result found = absl::InternalError("");
  bool knows_tokens = false;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(catalog_.published());
    found = FindToken(*snapshot);
    knows_tokens = snapshot->acl().index() != 0 && !absl::IsUnavailable(found.status());
  }
  has_token_ = found.ok();
  const bool was_missing = std::exchange(token_missing_, knows_tokens && !has_token_);
  std::shared_ptr<const acl::Authorizer> authorizer =
      found.ok() ? *std::move(found) : acl::Authorizer::Nothing();
  const bool changed = authorizer != authorizer_;
  if (shown_from_ && authorizer->fingerprint() != authorizer_->fingerprint()) Reset();
  authorizer_ = std::move(authorizer);
  if (acl::SeesAll(*authorizer_)) {
    return Choose(
        {.catalog = whole_.catalog, .freshness = whole_.freshness, .rights = &rights_to_all_});
  }
  using registry::Freshness;
  // Without a token it is as if nothing were known: whoever asks is told to ask another agent.
  const Freshness freshness = has_token_ ? whole_.freshness->load() : Freshness::kAbsent;
  // Changes may still be queued for this thread. They are needed before a name is denied.
  const Freshness before = freshness_.load();
  const bool begins_to_deny =
      freshness == Freshness::kFresh && before != Freshness::kFresh && before != Freshness::kStale;
  if (changed || begins_to_deny) Update();
  freshness_.Set(freshness);
  if (changed && !has_token_ && !knows_tokens) {
    PHAROS_LOG(kInfo, "agent.dns",
               "DNS is waiting for its token: this agent has not received the current ACL tokens");
  } else if (token_missing_ && !was_missing) {
    PHAROS_LOG(
        kError, "agent.dns",
        "DNS cannot resolve catalog names: its token (acl.tokens.dns, or default) does not exist");
  }
  Choose({.catalog = published_.get(), .freshness = &freshness_, .rights = &rights_});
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
  if (changes.acl || authorizer_ == nullptr) Look();
  if (acl::SeesAll(*authorizer_)) return;
  if (!changes.node_names.empty() || changes.queries || changes.ingress) Update();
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
              [may_read](auto& service) {
                return may_read(acl::Resource::kService, service.name);
              }});
  shown_from_ = {};
}

void VisibleCatalog::Update() {
  using Catalog = Published<registry::Snapshot>;
  // May take a while, which no guard should.
  Catalog::Pin from{Catalog::ReadGuard(catalog_.published())};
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
