#include "agent/listen/visible_catalog.h"

#include <utility>

#include "base/log.h"
#include "registry/acl/sees.h"
#include "registry/image.h"
#include "registry/records.h"

namespace pharos::agent {
namespace {

// How soon a token that was changed, or has expired, counts for questions.
constexpr absl::Duration kLookInterval = absl::Milliseconds(500);

catalog::v1::Command DeregisterOf(const std::string& node, const std::string& service_id,
                                  const std::string& check_id) {
  catalog::v1::Command command;
  command.mutable_deregister()->set_node(node);
  command.mutable_deregister()->set_service_id(service_id);
  command.mutable_deregister()->set_check_id(check_id);
  return command;
}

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
  loop_->PostAndWait([this] {
    timer_.reset();
    published_.reset();
    shown_.reset();
    shown_from_ = {};
  });
  loop_->Stop();
}

VisibleCatalog::Source VisibleCatalog::source() const {
  const std::lock_guard lock(mutex_);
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
  return std::string("the agent's DNS token (acl.tokens.dns, or default) ") +
         (has_token_ ? "cannot read any service together with its node" : "does not exist");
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
    knows_tokens = snapshot->acl().index() != 0;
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
  const bool begins_to_deny = freshness == Freshness::kFresh && freshness_ != Freshness::kFresh &&
                              freshness_ != Freshness::kStale;
  if (changed || begins_to_deny) Update();
  freshness_ = freshness;
  if (changed && !has_token_ && !knows_tokens) {
    PHAROS_LOG(kInfo, "agent.dns",
               "DNS is waiting for its token: this agent has not received any ACL tokens yet");
  } else if (token_missing_ && !was_missing) {
    PHAROS_LOG(
        kError, "agent.dns",
        "DNS cannot resolve catalog names: its token (acl.tokens.dns, or default) does not exist");
  }
  Choose({.catalog = published_.get(), .freshness = &freshness_, .rights = &rights_});
}

void VisibleCatalog::Choose(const Source& source) {
  {
    const std::lock_guard lock(mutex_);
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
  shown_ = std::make_unique<registry::Catalog>(access_.options().datacenter);
  // Removes what is not there: so that the catalog has an index, and is not taken for none at all.
  Apply(DeregisterOf("-", "", ""));
  shown_from_ = {};
  queries_.clear();
  gateways_.clear();
  queries_index_ = ingress_index_ = 0;
}

void VisibleCatalog::Update() {
  using Catalog = Published<registry::Snapshot>;
  // May take a while, which no guard should.
  Catalog::Pin from{Catalog::ReadGuard(catalog_.published())};
  const registry::Snapshot empty;
  from->ForEachChangedNode(shown_from_ ? *shown_from_ : empty,
                           [this](const std::string& name, auto* before, auto* after) {
                             UpdateNode(name, before, after);
                           });
  UpdateQueries(*from);
  UpdateGateways(*from);
  shown_from_ = std::move(from);
  published_->Publish(shown_->MakeSnapshot());
}

bool VisibleCatalog::Shows(const registry::Service* service) const {
  return service != nullptr &&
         authorizer_->May(acl::Resource::kService, acl::Level::kRead, service->name);
}

bool VisibleCatalog::Shows(const registry::NodeEntry& node,
                           const registry::HealthCheck* check) const {
  return check != nullptr &&
         (check->service_id.empty() || Shows(acl::FindService(&node, check->service_id)));
}

void VisibleCatalog::UpdateNode(const std::string& lower_name, const registry::NodeEntry* before,
                                const registry::NodeEntry* after) {
  const auto shows = [this](const registry::NodeEntry* entry) {
    return entry != nullptr &&
           authorizer_->May(acl::Resource::kNode, acl::Level::kRead, entry->node->name);
  };
  if (!shows(after)) {
    if (shows(before)) Apply(DeregisterOf(lower_name, "", ""));
    return;
  }
  const registry::NodeEntry none;
  const registry::NodeEntry& shown = shows(before) ? *before : none;
  catalog::v1::Command command;
  catalog::v1::Register& change = *command.mutable_register_();
  registry::CopyNode(*after->node, *change.mutable_node());
  std::set<const registry::HealthCheck*> checks;
  registry::ForEachChanged(shown.services, after->services, [&](auto* was, auto* is) {
    if (!Shows(is)) {
      if (Shows(was)) Apply(DeregisterOf(lower_name, was->id.str(), ""));
      return;
    }
    registry::CopyService(*is, *change.add_services());
    if (Shows(was)) return;
    for (const registry::HealthCheck* check : after->ChecksOf(is->id)) checks.insert(check);
  });
  registry::ForEachChanged(shown.checks, after->checks, [&](auto* was, auto* is) {
    if (Shows(*after, is)) {
      checks.insert(is);
    } else if (Shows(shown, was)) {
      Apply(DeregisterOf(lower_name, "", was->id));
    }
  });
  for (const registry::HealthCheck* check : checks)
    registry::CopyCheck(*check, *change.add_checks());
  Apply(command);
}

// A query needs no right of its own: what it finds does.
void VisibleCatalog::UpdateQueries(const registry::Snapshot& from) {
  if (from.queries_index() == queries_index_) return;
  queries_index_ = from.queries_index();
  for (const std::string& id : std::exchange(queries_, {})) {
    catalog::v1::Command command;
    command.mutable_delete_prepared_query()->set_id(id);
    Apply(command);
  }
  from.ForEachQuery([this](const registry::PreparedQuery& query) {
    catalog::v1::Command command;
    command.mutable_set_prepared_query()->set_create(true);
    *command.mutable_set_prepared_query()->mutable_query() = query.definition;
    queries_.insert(query.definition.id());
    Apply(command);
  });
}

// Nor does an ingress gateway: its instances do.
void VisibleCatalog::UpdateGateways(const registry::Snapshot& from) {
  if (std::exchange(ingress_index_, from.ingress_index()) == from.ingress_index()) return;
  catalog::v1::Command command;
  for (const std::string& name : std::exchange(gateways_, {})) {
    command.mutable_delete_ingress_gateway()->set_name(name);
    Apply(command);
  }
  for (const auto& [name, gateway] : from.ingress().gateways) {
    *command.mutable_set_ingress_gateway() = gateway.definition;
    gateways_.insert(name);
    Apply(command);
  }
}

void VisibleCatalog::Apply(const catalog::v1::Command& command) {
  // What the whole catalog has taken is taken here, too.
  if (const absl::Status applied = shown_->Apply(++index_, command); !applied.ok()) {
    PHAROS_LOG(kError, "agent.dns", "Cannot apply a catalog change to DNS: %s",
               std::string(applied.message()));
  }
}

}  // namespace pharos::agent
