#include "agent/listen/zone_publisher.h"

#include <algorithm>
#include <atomic>
#include <map>
#include <set>
#include <utility>

#include "acl/sees.h"
#include "agent/listen/notify_sender.h"
#include "agent/listen/update_sender.h"
#include "base/log/cause_code.h"
#include "base/log/log.h"
#include "base/random.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "registry/copies/filtered_catalog.h"
#include "registry/snapshot/serial.h"

namespace pharos::agent {
namespace {

// A change that comes alone is not kept waiting, but for those that come with it.
constexpr absl::Duration kGather = absl::Milliseconds(20);
constexpr absl::Duration kVersionInterval = absl::Seconds(1);
// Datacenters and the DNS token's permissions change while the catalog does not.
constexpr absl::Duration kLookAgain = absl::Milliseconds(500);
// It is normal to have no zone for this long after a start.
constexpr absl::Duration kStartTime = absl::Seconds(10);
// The most that the SOA record says where the zone is transferred.
constexpr uint32_t kRefreshMaxS = 30;
constexpr uint32_t kRetryMaxS = 10;

dns::AnswerConfig ForDomain(const dns::AnswerConfig& answers, const dns::Name& domain) {
  dns::AnswerConfig config = answers;
  absl::StatusOr<dns::Zone> zone = dns::Zone::Make(domain.ToText(), answers.datacenter);
  if (zone.ok()) config.zones = {*std::move(zone)};
  return config;
}

}  // namespace

// All of it on the thread `zone`, but for what is said to be otherwise.
class ZonePublisher::OnLoop {
 public:
  // On the main thread, as the destructor.
  OnLoop(std::shared_ptr<Shared> shared, const ZoneConfig& config, const dns::AnswerConfig& answers)
      : shared_(std::move(shared)),
        sources_(shared_->sources),
        config_(config),
        datacenter_(answers.datacenter),
        started_(sources_.clock.Monotonic()),
        loop_("zone") {
    loop_.PostAndWait([&] { Start(answers); });
    subscription_ =
        sources_.catalog.Subscribe([this, mailbox = mailbox_](const registry::Changes&) {
          if (changed_.exchange(true)) return;
          LoopMailbox::Post(mailbox, [this] { Schedule(); });
        });
  }
  ~OnLoop() {
    subscription_.End();
    loop_.Stop([this] {
      mailbox_->Close();
      timer_.reset();
      notify_.reset();
      if (update_ != nullptr) update_->Stop();
    });
  }

 private:
  void Start(const dns::AnswerConfig& answers) {
    mailbox_ = std::make_shared<LoopMailbox>(loop_);
    timer_ = std::make_unique<LoopTimer>(loop_.uv());
    if (config_.options.has_filter()) {
      filtered_ = std::make_unique<registry::FilteredCatalog>(
          datacenter_,
          registry::FilteredCatalog::Filter{
              .node = [](auto& /*node*/) { return true; },
              .service = [this](auto& service) { return config_.options.Publishes(service); },
              // A published name may lead through others. ZoneContent does not list those.
              .steered_name = [](auto /*name*/) { return true; }});
    }
    if (config_.transfer.enabled()) StartTransfers(answers);
    if (config_.update.server) StartUpdates(answers);
    Schedule();
  }

  void StartTransfers(const dns::AnswerConfig& answers) {
    const std::vector<dns::Name>& offered = config_.transfer.zones;
    for (const dns::Zone& zone : answers.zones) {
      const bool is_needed = std::ranges::any_of(offered, [&zone](const dns::Name& name) {
        return name == zone.name || name == zone.node_suffix.Parent();
      });
      if (!is_needed) continue;
      histories_.push_back(
          std::make_unique<dns::ZoneHistory>(ForDomain(answers, zone.name), config_.options));
    }
    secondaries_ = std::make_unique<dns::Secondaries>(
        offered, config_.transfer.notify, *shared_->store, sources_.clock, SecureRandomU64());
    notify_ = std::make_unique<NotifySender>(loop_.uv(), sources_.clock, *secondaries_,
                                             sources_.listening, [this] { Report(); });
  }

  void StartUpdates(const dns::AnswerConfig& answers) {
    dns::ZoneOptions options = config_.options;
    options.is_whole_zone = false;
    content_ = std::make_unique<dns::ZoneContent>(ForDomain(answers, config_.update.domain),
                                                  std::move(options));
    update_ = std::make_unique<UpdateSender>(
        loop_.uv(), sources_.clock, config_.update, datacenter_,
        [this] {
          return has_whole_catalog_ && sources_.sees_everything() && sources_.catalog.is_leader();
        },
        [this] { Report(); });
  }

  // Some time from now, and at most once a second, there is a new version.
  void Schedule() {
    const MonotonicTime now = sources_.clock.Monotonic();
    const MonotonicTime next = std::max(now + kGather, last_version_ + kVersionInterval);
    timer_->Once(std::min(next - now, kVersionInterval), [this] { Look(); });
  }

  void Look() {
    timer_->Once(kLookAgain, [this] { Look(); });
    // Before the snapshot, which is then at least as complete.
    const bool was_current = sources_.catalog.freshness().was_current();
    no_zone_.reset();
    if (!sources_.catalog.freshness().is_whole()) {
      no_zone_ = NoZone("the agent has not received the catalog yet");
    } else if (!sources_.sees_everything()) {
      no_zone_ = NoZone(
          "the DNS token (acl.tokens.dns, or else default) cannot read all nodes and services");
      no_zone_->code = cause_code::kZoneToken;
      shared_->store->Publish({});
    } else {
      MakeVersion(was_current);
    }
    Report();
  }

  void MakeVersion(bool is_whole) {
    const MonotonicTime now = sources_.clock.Monotonic();
    changed_.exchange(false);  // Unlike a store, it acquires the changes that found the flag set.
    using Catalog = Published<registry::Snapshot>;
    const auto pin =
        std::make_shared<Catalog::Pin>(Catalog::ReadGuard(sources_.catalog.published()));
    const std::shared_ptr<const registry::Snapshot> snapshot(pin, &**pin);
    dns::QueryViewers viewers = FindViewers(*snapshot, sources_.clock.Now());
    // Neither a change of ACLs nor a token's expiry raises the index in the serial number.
    const bool permissions_changed =
        viewers != source_.viewers &&
        registry::SerialOf(*snapshot, 0) == registry::SerialOf(*source_.whole, 0);
    const bool settings_changed = UpdateSettings(*snapshot, permissions_changed, now);
    dns::ZoneChange change;
    if (settings_changed || snapshot->identity() != source_.whole->identity()) {
      last_version_ = now;
      SetSource(snapshot, std::move(viewers));
      AdvanceHistories(settings_changed);
      if (content_ != nullptr) change = content_->Update(source_);
    }
    has_whole_catalog_ = is_whole;
    if (update_ != nullptr) update_->Change(change);
    if (versions_.empty()) return;
    // The zone may also have been withdrawn meanwhile.
    const uint32_t published = shared_->store->serial();
    if (!std::exchange(is_unannounced_, false) && published != 0) return;
    shared_->store->Publish(versions_);
    secondaries_->Announce(published == 0, now);
    notify_->SendDue();
  }

  dns::QueryViewers FindViewers(const registry::Snapshot& snapshot, absl::Time now) {
    dns::QueryViewers viewers;
    const dns::QuestionRights* const rights =
        sources_.visible == nullptr ? nullptr : sources_.visible->source().rights;
    if (rights == nullptr) return viewers;
    const uint64_t version = rights->access.version();
    const bool same_acls = std::exchange(access_version_, version) == version &&
                           snapshot.acl().index() == source_.whole->acl().index();
    std::set<std::string> digests;
    snapshot.ForEachQuery([&digests](const registry::PreparedQuery& query) {
      std::string digest = acl::TokenDigestOf(query.definition);
      if (!digest.empty()) digests.insert(std::move(digest));
    });
    for (const std::string& digest : digests) {
      const auto last = source_.viewers.find(digest);
      // Each failed lookup counts as a request with an unknown token.
      const bool still_missing =
          same_acls && last != source_.viewers.end() && last->second == acl::Authorizer::Nothing();
      auto viewer = still_missing ? last->second
                                  : rights->access.ResolveByDigest(snapshot, digest, now)
                                        .value_or(acl::Authorizer::Nothing());
      if (!acl::SeesAll(*viewer)) viewers.emplace(digest, std::move(viewer));
    }
    return viewers;
  }

  bool UpdateSettings(const registry::Snapshot& snapshot, bool permissions_changed,
                      MonotonicTime now) {
    ZoneSettings::Current current{.digest = config_.settings_digest,
                                  .datacenters = {},
                                  .catalog_changed_unix_s = snapshot.changed_unix_s(),
                                  .permissions_changed = permissions_changed};
    {
      const Published<registry::RemoteCatalogs>::ReadGuard remote(sources_.remote);
      for (const auto& [name, known] : remote->datacenters) current.datacenters.insert(name);
      current.knows_all_datacenters = remote->complete;
    }
    current.datacenters.erase(datacenter_);
    return shared_->settings.Update(current, now, sources_.clock.Now());
  }

  void SetSource(const std::shared_ptr<const registry::Snapshot>& snapshot,
                 dns::QueryViewers viewers) {
    if (filtered_ != nullptr) {
      if (const absl::Status copied = filtered_->Update(*source_.whole, *snapshot); !copied.ok()) {
        PHAROS_LOG(kError, "agent.zone", "Cannot apply a catalog change to the zone: %s",
                   std::string(copied.message()));
      }
    }
    source_ = {.whole = snapshot,
               .published = filtered_ == nullptr ? snapshot : filtered_->MakeSnapshot(),
               .datacenters = shared_->settings.datacenters(),
               .viewers = std::move(viewers)};
  }

  void AdvanceHistories(bool settings_changed) {
    dns::ZoneStore::Versions versions;
    for (const auto& history : histories_) {
      if (settings_changed) history->DistrustLast();
      if (auto version = history->Advance(source_, shared_->settings.changed_unix_s())) {
        versions.push_back(std::move(version));
      }
    }
    if (versions.empty()) return;
    versions_ = std::move(versions);
    is_unannounced_ = true;
  }

  void Report() {
    const MonotonicTime now = sources_.clock.Monotonic();
    ZoneFigures figures;
    if (!versions_.empty()) {
      figures.serial = shared_->store->serial();
      figures.records = versions_.front()->record_count;
      figures.changes_kept = versions_.front()->changes.size();
    }
    if (secondaries_ != nullptr) {
      figures.notify = secondaries_->counts();
      if (!no_zone_) figures.problems = secondaries_->Problems(now);
    }
    if (no_zone_) figures.problems.push_back(*no_zone_);
    if (update_ != nullptr && sources_.catalog.admin() == nullptr) {
      figures.problems.push_back(
          {dns::ZoneProblem::kMissing, config_.update.server->ToString(),
           config_.update.zone.ToText(),
           "zone_update has no effect on a client agent; set it on every server"});
    }
    LogProblems(figures.problems, now);
    if (update_ != nullptr) {
      figures.update = update_->updater().counts();
      figures.update_backlog = update_->updater().backlog();
      figures.update_refused = update_->updater().refused_now();
      std::ranges::move(update_->Problems(), std::back_inserter(figures.problems));
    }
    shared_->SetFigures(std::move(figures));
  }

  void LogProblems(const std::vector<dns::ZoneProblem>& problems, MonotonicTime now) {
    std::map<std::string, std::string> over = std::exchange(logged_, {});
    for (const dns::ZoneProblem& problem : problems) {
      if (problem.kind == dns::ZoneProblem::kMissing && now < started_ + kStartTime) continue;
      if (over.erase(problem.Key()) == 0) PHAROS_LOG(kWarn, "agent.zone", "%s", problem.text);
      logged_.emplace(problem.Key(), problem.text);
    }
    for (const auto& [key, text] : over) PHAROS_LOG(kInfo, "agent.zone", "Resolved: %s", text);
  }

  const std::shared_ptr<Shared> shared_;
  const Sources& sources_;
  const ZoneConfig config_;
  const std::string datacenter_;
  const MonotonicTime started_;
  std::atomic<bool> changed_{false};  // Set on the catalog's thread.
  std::shared_ptr<LoopMailbox> mailbox_;
  Subscription subscription_;
  std::unique_ptr<LoopTimer> timer_;
  MonotonicTime last_version_ = MonotonicTime::InfinitePast();
  bool has_whole_catalog_ = false;
  uint64_t access_version_ = 0;  // At the last call of FindViewers.
  std::optional<dns::ZoneProblem> no_zone_;
  std::map<std::string, std::string> logged_;  // Texts of problems, by key.

  std::unique_ptr<registry::FilteredCatalog> filtered_;  // Null: everything is published.
  dns::ZoneSource source_{std::make_shared<const registry::Snapshot>()};

  // Empty or null without transfers.
  std::vector<std::unique_ptr<dns::ZoneHistory>> histories_;  // One for each domain.
  dns::ZoneStore::Versions versions_;
  bool is_unannounced_ = false;
  std::unique_ptr<dns::Secondaries> secondaries_;
  std::unique_ptr<NotifySender> notify_;

  // Null without updates.
  std::unique_ptr<dns::ZoneContent> content_;
  std::unique_ptr<UpdateSender> update_;
  // Ends before the rest, which its last callbacks use.
  Loop loop_;
};

dns::ZoneProblem NoZone(const std::string& why) {
  return {dns::ZoneProblem::kMissing, {}, {}, "There is no zone for other name servers: " + why};
}

ZonePublisher::ZonePublisher(Sources sources, const std::string& data_dir)
    : shared_(std::make_shared<Shared>(std::move(sources), data_dir)) {}

ZonePublisher::~ZonePublisher() = default;

void ZonePublisher::Set(const ZoneConfig& config, dns::AnswerConfig& answers) {
  on_loop_.reset();
  shared_->SetFigures({});
  const std::shared_ptr<dns::ZoneStore>& store = shared_->store;
  std::vector<IpAddress> secondaries;
  secondaries.reserve(config.transfer.notify.size());
  for (const dns::NotifyTarget& target : config.transfer.notify) {
    secondaries.push_back(target.address.ip);
  }
  store->WatchClients(secondaries);
  if (config.transfer.enabled()) {
    answers.transfer = std::make_shared<const dns::TransferConfig>(dns::TransferConfig{
        .allow = config.transfer.allow, .keys = config.transfer.keys, .store = store});
    answers.transferred_zones = config.transfer.zones;
    answers.transfer_serial = [store] { return store->serial(); };
    // Secondaries that missed a NOTIFY are not to be wrong for an hour.
    answers.soa.refresh_s = std::min(answers.soa.refresh_s, kRefreshMaxS);
    answers.soa.retry_s = std::min(answers.soa.retry_s, kRetryMaxS);
  } else {
    store->Publish({});
  }
  if (config.enabled()) on_loop_ = std::make_unique<OnLoop>(shared_, config, answers);
}

ZoneFigures ZonePublisher::figures() const {
  const MutexLock lock(shared_->mutex);
  return shared_->figures;
}

void ZonePublisher::Shared::SetFigures(ZoneFigures next) {
  const MutexLock lock(mutex);
  figures = std::move(next);
}

}  // namespace pharos::agent
