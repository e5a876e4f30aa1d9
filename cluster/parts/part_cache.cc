#include "cluster/parts/part_cache.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "base/check.h"
#include "base/log/log.h"
#include "base/memory/memory_budget.h"
#include "base/status_macros.h"
#include "base/storage/store_later.h"
#include "base/times.h"
#include "cluster/members/dns_catalog.h"
#include "cluster/paths/freshness_limits.h"
#include "cluster/paths/leader_probe.h"
#include "cluster/paths/server_choice.h"
#include "cluster/paths/server_connection.h"
#include "net/grpc/grpc_status.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kCacheTick = absl::Milliseconds(100);
constexpr uint64_t kRetryMs = 1'000;
constexpr uint64_t kNoPathRetryMs = 50;
constexpr uint64_t kForgetMs = 600'000;
// A server that has just started may not know of a datacenter yet that others tell of.
constexpr uint64_t kLeftMs = 5'000;
// What a path gets to tell something before another is tried beside it: first, and at most.
constexpr uint64_t kPatienceFirstMs = 1'000;
constexpr uint64_t kPatienceMaxMs = 30'000;
// How often an own path is looked for where a neighbour's is used.
constexpr uint64_t kDirectMs = 60'000;
// Datacenters, the nearest first, to which there is a connection before it is needed.
constexpr size_t kEarlyMax = 64;
// The memory of a part without records, and of a record beyond twice its encoded size.
constexpr size_t kCachedPartBytes = 1400, kCachedRecordBytes = 768;
// For so long without a word from a datacenter nothing is called stale: another of its servers is
// found in less.
const auto kMoveMs = static_cast<uint64_t>(absl::ToInt64Milliseconds(kFindServer));

}  // namespace

absl::StatusOr<std::unique_ptr<PartCache>> PartCache::Start(PartCacheOptions options,
                                                            PathFinder& paths, const Clock& clock) {
  RETURN_IF_ERROR(CheckPeerTls(options.tls));
  std::unique_ptr<PartCache> catalog(new PartCache(std::move(options), paths, clock));
  catalog->loop_.PostAndWait([&] {
    catalog->LoadKept();
    catalog->ticker_ = std::make_unique<LoopTimer>(catalog->loop_.uv());
    catalog->ticker_->Once(kCacheTick, [&catalog = *catalog] { catalog.Tick(); });
  });
  catalog->following_paths_ = paths.OnDatacenters([&cache = *catalog] {
    cache.loop_.Post([&cache] {
      if (cache.UpdateKnown()) cache.Publish();
    });
  });
  return catalog;
}

PartCache::PartCache(PartCacheOptions options, PathFinder& paths, const Clock& clock)
    : options_(std::move(options)),
      paths_(paths),
      clock_(clock),
      servers_(options_.tls),
      published_(std::make_unique<registry::RemoteCatalogs>()),
      own_published_(std::make_unique<registry::Snapshot>()),
      started_ms_(NowMs()),
      links_(loop_, calls_, servers_,
             {.on_update = std::bind_front(&PartCache::OnUpdate, this),
              .on_ended = std::bind_front(&PartCache::OnEnded, this)}) {}

void PartCache::Stop() {
  if (std::exchange(stopped_, true)) return;
  following_paths_.End();
  loop_.PostAndWait([this] {
    closing_ = true;
    ticker_.reset();
    for (auto& [name, datacenter] : datacenters_) {
      for (auto& [topic, part] : datacenter.parts) {
        for (const Waiter& waiter : std::exchange(part.waiters, {})) {
          waiter.done(absl::UnavailableError("the agent is stopping"));
        }
      }
    }
  });
  // Its calls need the loop to end.
  calls_.Stop();
  http_.Stop();
  loop_.PostAndWait([this] { saver_.SaveAtStop(NowMs()); });
  saver_.FinishEncoding();
  loop_.PostAndWait([this] {
    published_.Publish(std::make_unique<registry::RemoteCatalogs>());
    for (auto& [name, of] : datacenters_) of.feed->Advance(nullptr);
    datacenters_.clear();
  });
  FlushWritesAtStop();
  mailbox_->Close();
  loop_.Stop();
}

// What is asked -----------------------------------------------------------------------------------

void PartCache::Want(const std::string& datacenter, const registry::Topic& topic,
                     const Done& done) {
  ++counters_.wanted;
  const bool posted = loop_.Post([this, datacenter, topic, done] {
    if (closing_) return done(absl::UnavailableError("the agent is stopping"));
    absl::Status why;
    Part* const part = FindOrAdd(datacenter, topic, why);
    if (part == nullptr) return done(why);
    part->use->used_ns = clock_.Monotonic().nanos();
    if (part->there) return done(absl::OkStatus());
    // Those who watch through this agent may have given up other parts since.
    if (part->refusals > 0 && part->stream == 0) Open(datacenter, topic, *part);
    // A server that sends stale updates may have other parts cached, but not one that it has
    // lacked.
    const Datacenter& of = datacenters_[datacenter];
    if (of.lost || part->lost_ms > of.fresh_ms) return done(NoPathTo(datacenter));
    const auto wait = static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.wait));
    part->waiters.push_back({done, NowMs() + wait});
  });
  if (!posted) done(absl::UnavailableError("the agent is stopping"));
}

PartCache::Part* PartCache::FindOrAdd(const std::string& datacenter, const registry::Topic& topic,
                                      absl::Status& why) {
  const auto known = datacenters_.find(datacenter);
  if (known != datacenters_.end()) {
    const auto found = known->second.parts.find(topic);
    if (found != known->second.parts.end()) return &found->second;
  }
  const auto is_known = [&] {
    return std::any_of(known_.begin(), known_.end(),
                       [&](const auto& each) { return each.first == datacenter; });
  };
  if (!is_known() && UpdateKnown()) Publish();
  if (!is_known()) {
    why = absl::NotFoundError("No path to datacenter");
    return nullptr;
  }
  if (!MakeRoom()) {
    ++counters_.refused;
    const std::shared_ptr<PartFeed> feed = relay_.FeedOf(datacenter);
    feed->Refuse(topic);
    feed->Wake();
    why = absl::ResourceExhaustedError("too many catalog entries are being watched; try again");
    return nullptr;
  }
  if (part_count_ == 0) ticker_->Once(kCacheTick, [this] { Tick(); });
  Part& part = Add(datacenter, topic);
  Open(datacenter, topic, part);
  return &part;
}

PartCache::Part& PartCache::Add(const std::string& datacenter, const registry::Topic& topic) {
  ++part_count_;
  counters_.parts = part_count_;
  Datacenter& of = datacenters_[datacenter];
  if (of.catalog == nullptr) {
    of.catalog = std::make_unique<registry::PartialCatalog>(datacenter, false);
    if (options_.translate && datacenter != options_.datacenter)
      of.translated = std::make_unique<registry::PartialCatalog>(datacenter, true);
    of.feed = relay_.FeedOf(datacenter);
    of.uses = std::make_shared<const registry::PartUses>();
    MakeSnapshots(datacenter, of);
  }
  const auto [at, is_new] = of.parts.try_emplace(topic);
  Part& part = at->second;
  part.use->used_ns = clock_.Monotonic().nanos();
  if (is_new)
    part.in_use_order = use_order_.insert({part.use->used_ns.load(), {datacenter, topic}});
  of.is_current = false;
  return part;
}

void PartCache::MakeSnapshots(const std::string& datacenter, Datacenter& of) {
  std::shared_ptr<const registry::Snapshot> next = of.catalog->MakeSnapshot();
  of.feed->Advance(next.get());
  if (of.original != nullptr) saver_.NoteChanges(datacenter, *of.original, *next);
  of.original = std::move(next);
  of.snapshot = of.original;
  if (of.translated != nullptr) of.snapshot = of.translated->MakeSnapshot();
  counters_.part_octets = part_octets_ += of.catalog->bytes() - of.octets;
  of.octets = of.catalog->bytes();
}

PartCache::Parts::iterator PartCache::LetGo(const std::string& datacenter, Datacenter& of,
                                            Parts::iterator at) {
  const registry::Topic& topic = at->first;
  Part& part = at->second;
  for (const Waiter& waiter : std::exchange(part.waiters, {})) {
    waiter.done(absl::NotFoundError("No path to datacenter"));
  }
  Close(part);
  use_order_.erase(part.in_use_order);
  if (part.counted) of.Count(*part.counted, -1);
  if (!part.there) of.is_current = false;  // The next tick may reset `lost`.
  of.feed->SetStanding(topic, std::nullopt);
  of.catalog->Remove(topic);
  if (of.translated != nullptr) of.translated->Remove(topic);
  MakeSnapshots(datacenter, of);
  auto uses = std::make_shared<registry::PartUses>(*of.uses);
  uses->Erase(topic);
  of.uses = std::move(uses);
  // First that it is not there, then what is left.
  if (options_.own && datacenter == options_.datacenter) {
    PublishOwn(of);
  } else {
    Publish();
  }
  counters_.parts = --part_count_;
  of.feed->Wake();
  saver_.NoteChange();
  return of.parts.erase(at);
}

bool PartCache::LetOldestGo(const MayGo& may_go) {
  // A part that was used since moves to its right place, and one that is needed to the end.
  auto skipped = use_order_.end();
  for (size_t step = 0; step < 2 * use_order_.size(); ++step) {
    const auto oldest = skipped == use_order_.end() ? use_order_.begin() : std::next(skipped);
    if (oldest == use_order_.end()) break;
    const auto [datacenter, topic] = oldest->second;
    Datacenter& of = datacenters_[datacenter];
    const auto at = of.parts.find(topic);
    Part& part = at->second;
    if (may_go && !may_go(datacenter, part)) {
      skipped = oldest;
      continue;
    }
    const bool is_needed = part.always || !part.waiters.empty() || of.feed->IsWatched(topic);
    const int64_t used_ns = part.use->used_ns;
    // The second round ignores further uses, so that busy readers cannot prevent an eviction.
    if (!is_needed && (used_ns <= part.in_use_order->first || step >= use_order_.size())) {
      ++counters_.evicted;
      LetGo(datacenter, of, at);
      return true;
    }
    const int64_t next = is_needed ? clock_.Monotonic().nanos() : used_ns;
    use_order_.erase(part.in_use_order);
    part.in_use_order = use_order_.insert({next, {datacenter, topic}});
  }
  return false;
}

// The entries answer DNS while no server does, so they count as stored state and hold no share.
void PartCache::EvictIfShortOfMemory() {
  const auto bytes = [this] {
    size_t total = part_count_ * kCachedPartBytes;
    for (const auto& [name, of] : datacenters_) {
      const registry::Snapshot& all = *of.original;
      size_t records = all.node_count() + all.query_count() + all.acl().token_count();
      for (const uint64_t count : all.instance_counts()) records += count;
      for (const uint64_t count : all.check_counts()) records += count;
      total += (records * kCachedRecordBytes + 2 * of.octets) * (of.translated != nullptr ? 2 : 1);
    }
    return total;
  };
  // A part that is in use would only be fetched again.
  const MayGo is_unused = [since = (clock_.Monotonic() - absl::Seconds(1)).nanos()](
                              const std::string&, const Part& part) {
    return part.use->used_ns < since;
  };
  const auto parts = MemoryBudget::Shared().Read().max_bytes;
  const uint64_t bytes_max = std::reduce(parts.begin(), parts.end());
  while (bytes() > bytes_max && LetOldestGo(is_unused)) {
  }
}

bool PartCache::MakeRoom() {
  while (part_octets_ > options_.octets_max && LetOldestGo()) {
  }
  return part_count_ < options_.parts_max || LetOldestGo();
}

void PartCache::Open(const std::string& datacenter, const registry::Topic& topic, Part& part) {
  part.retry_ms = NowMs() + kRetryMs;
  const std::optional<Path> path = paths_.PathTo(datacenter);
  if (path) return OpenBy(*path, datacenter, topic, part);
  part.retry_ms = NowMs() + kNoPathRetryMs;
}

void PartCache::OpenBy(const Path& path, const std::string& datacenter,
                       const registry::Topic& topic, Part& part) {
  part.retry_ms = NowMs() + kRetryMs;
  Close(part);
  part.stream = links_.Subscribe(path, viewer_, {datacenter, topic});
  if (part.stream == 0) return;
  part.path = path;
  part.opened_ms = NowMs();
  part.heard_ms = 0;
}

void PartCache::OnUpdate(const PartLinks::Key& key, const peer::v1::PartUpdate& update) {
  if (closing_) return;
  const auto& [datacenter, topic] = key;
  Datacenter& of = datacenters_.at(datacenter);
  Part& part = of.parts.at(topic);
  ++counters_.messages;
  counters_.octets += update.ByteSizeLong();
  paths_.OnGood(datacenter, part.path.address);
  SetUnreached(datacenter, part.path, absl::OkStatus());
  of.heard_ms = NowMs();
  if (!update.stale()) of.fresh_ms = of.heard_ms;
  of.lost = false;
  part.refusals = 0;
  // What is known here is no older, so that nothing is gained by it.
  if (update.stale() && part.there && part.heard_ms == 0 &&
      AgeMs(part, of.heard_ms) <= update.age_ms()) {
    part.needs_whole = true;
    return;
  }
  if (update.first()) part.needs_whole = false;
  if (part.needs_whole) {
    of.is_current = false;
    return OpenBy(Path(part.path), datacenter, topic, part);
  }
  // A neighbor's records must not pass for direct ones even for a moment.
  if (part.there && part.path.by_neighbour && part.heard_ms == 0) TellStanding(topic, of, part);
  Take(datacenter, topic, of, part, update);
  if (update.more()) {
    part.opened_ms = NowMs();  // The path works, however long the whole takes.
    return of.feed->Wake();
  }
  const bool begins = part.heard_ms == 0 || part.stale;
  part.stale = update.stale();
  part.age_ms = update.age_ms();
  part.since_ms = part.stale ? NowMs() : 0;
  part.heard_ms = NowMs();
  if (begins) Publish();  // Readers see a part's freshness at once, so its data has to come first.
  SetFreshness(datacenter, topic, of, part);
  Publish();
  for (const Waiter& waiter : std::exchange(part.waiters, {})) waiter.done(absl::OkStatus());
  TellStanding(topic, of, part);
  if (saver_.has_revocation()) saver_.SaveIfDue(NowMs());
  if (begins && part.always && !part.stale) caught_up_.Emit();
}

void PartCache::Take(const std::string& datacenter, const registry::Topic& topic, Datacenter& of,
                     Part& part, const peer::v1::PartUpdate& update) {
  if (const size_t left_out = of.catalog->Update(topic, update); left_out > 0) {
    PHAROS_LOG(kWarn, "agent.remote",
               "Skipped records in a catalog entry: datacenter=%s topic=%s count=%d", datacenter,
               topic.text(), left_out);
  }
  if (of.translated != nullptr) of.translated->Update(topic, update);
  MakeSnapshots(datacenter, of);
  if (options_.own && datacenter == options_.datacenter) PublishOwn(of);
  saver_.NoteChange();
  if (!update.more() && !std::exchange(part.there, true)) {
    auto uses = std::make_shared<registry::PartUses>(*of.uses);
    uses->Set(topic, part.use);
    of.uses = std::move(uses);
  }
}

bool PartCache::MakeRoomAtServer(const PartLinks::Key& key, PartLinks::Lack lack) {
  const Parts& parts = datacenters_.at(key.first).parts;
  const Path path = parts.at(key.second).path;
  // A relaying server gains no room from a part that other agents watch too.
  constexpr uint32_t kAttemptsMax = 16;
  if (lack == PartLinks::Lack::kDatacenter && parts.at(key.second).refusals > kAttemptsMax)
    return false;
  const bool has_evicted = LetOldestGo([&](const std::string& datacenter, const Part& other) {
    return other.path == path && (lack == PartLinks::Lack::kCall || datacenter == key.first);
  });
  if (!has_evicted) return false;
  // It may itself have been the oldest.
  if (parts.contains(key.second))
    OpenBy(path, key.first, key.second, datacenters_.at(key.first).parts.at(key.second));
  return true;
}

void PartCache::OnEnded(const PartLinks::Key& key, const absl::Status& why, PartLinks::Lack lack) {
  if (closing_) return;
  const auto& [datacenter, topic] = key;
  Datacenter& of = datacenters_.at(datacenter);
  Part& part = of.parts.at(topic);
  part.stream = 0;
  of.is_current = false;
  const bool is_refused = lack != PartLinks::Lack::kNone;
  if (is_refused) {
    ++part.refusals;
    of.heard_ms = NowMs();
    if (MakeRoomAtServer(key, lack)) return;
    // Those who watch through this agent have to give up something.
    ++counters_.refused;
    of.feed->Refuse(topic);
    of.feed->Wake();
  }
  ++counters_.failed;
  PHAROS_LOG(kDebug, "agent.remote", "Watch on a catalog entry ended: datacenter=%s topic=%s: %s",
             datacenter, topic.text(), std::string(why.message()));
  SetUnreached(datacenter, part.path, why);
  // NotFound means: the server works but has no path. Only a neighbour is passed over for that.
  if (!absl::IsNotFound(why) || part.path.by_neighbour) {
    paths_.OnFailed(datacenter, part.path.address);
  }
  // At once by another server, if there is one; who has just failed is left alone for a while.
  const bool had_word = part.heard_ms > 0;
  part.heard_ms = 0;
  if (had_word) return Open(datacenter, topic, part);
  const std::optional<Path> other = paths_.PathTo(datacenter, part.path.address);
  if (other && !is_refused) OpenBy(*other, datacenter, topic, part);
}

void PartCache::SetUnreached(const std::string& datacenter, const Path& path,
                             const absl::Status& why) {
  if (path.by_neighbour) return;
  const MutexLock lock(mutex_);
  if (why.ok()) {
    unreached_.erase(datacenter);
  } else if (auto& servers = unreached_[datacenter]; servers.size() < ServerChoice::kServersMax) {
    servers[path.address] = net::LastCause(why);
  }
}

std::map<std::string, std::string> PartCache::Unreached(const std::string& datacenter) const {
  const MutexLock lock(mutex_);
  const auto found = unreached_.find(datacenter);
  return found == unreached_.end() ? std::map<std::string, std::string>() : found->second;
}

void PartCache::FindBetterPath(const std::string& datacenter, const registry::Topic& topic,
                               Part& part) {
  const uint64_t now = NowMs();
  std::optional<Path> other;
  if (part.heard_ms > 0 && !part.stale) {
    part.patience_ms = kPatienceFirstMs;
    if (!part.path.by_neighbour || now - part.opened_ms < kDirectMs) return;
    part.opened_ms = now;
    other = paths_.PathTo(datacenter);
    if (!other || other->by_neighbour) return;
  } else {
    part.patience_ms = std::max(part.patience_ms, kPatienceFirstMs);
    if (now - part.opened_ms < part.patience_ms) return;
    part.patience_ms = std::min(2 * part.patience_ms, kPatienceMaxMs);
    part.opened_ms = now;
    other = paths_.PathTo(datacenter, part.path.address);
    if (!other) return;
    paths_.OnFailed(datacenter, part.path.address);
    if (part.heard_ms == 0) {
      SetUnreached(datacenter, part.path, absl::UnavailableError("no answer"));
    }
  }
  OpenBy(*other, datacenter, topic, part);
}

void PartCache::ConnectEarly() {
  size_t count = 0;
  for (const auto& [name, since] : known_) {
    if (name == options_.datacenter || since != 0) continue;
    if (++count > kEarlyMax) return;
    const std::optional<Path> path = paths_.PathTo(name);
    if (!path || path->by_neighbour) continue;
    const std::shared_ptr<ServerConnection> server = servers_.To(*path);
    if (server == nullptr) continue;
    const grpc_connectivity_state state = server->channel->GetState(true);
    if (state == GRPC_CHANNEL_TRANSIENT_FAILURE) paths_.OnFailed(name, path->address);
    if (state == GRPC_CHANNEL_READY) paths_.OnConnected(name, path->address);
  }
}

int64_t PartCache::AgeMs(const Part& part, uint64_t now) {
  return part.since_ms == 0 ? 0 : part.age_ms + static_cast<int64_t>(now - part.since_ms);
}

void PartCache::Datacenter::Count(registry::Freshness of_part, int change) {
  counts[of_part] += change;
  if (counts[of_part] == 0) counts.erase(of_part);
  freshness = counts.empty() ? registry::Freshness::kFresh : counts.begin()->first;
}

void PartCache::SetFreshness(const std::string& datacenter, const registry::Topic& topic,
                             Datacenter& of, Part& part) {
  using registry::Freshness;
  if (!part.is_current()) of.is_current = false;
  if (!part.there) return;
  const uint64_t now = NowMs();
  const Freshness before = part.use->freshness.load(std::memory_order_relaxed);
  Freshness freshness = Freshness::kFresh;
  if (part.is_current()) {
    part.since_ms = 0;
  } else {
    if (part.since_ms == 0) part.since_ms = now;
    freshness = before;
    if (part.age_ms > 0 || now - part.since_ms >= kMoveMs) {
      // A part from disk, while a server may be about to answer for the first time.
      const bool expects_news = part.heard_ms == 0 && now - started_ms_ < kMoveMs;
      freshness = expects_news ? Freshness::kCatchingUp : Freshness::kStale;
      if (absl::Milliseconds(AgeMs(part, now)) > options_.max_stale) {
        freshness = Freshness::kExpired;
      }
    }
  }
  part.use->freshness.store(freshness, std::memory_order_relaxed);
  // Saves when it was last current.
  if (before == Freshness::kFresh && freshness != before) saver_.NoteChange();
  // That it is as new as it gets again, a response of a server has said, which is told as it is.
  const bool aged = before == Freshness::kFresh || now - part.told_ms >= kTellAgeMs;
  if (freshness != Freshness::kFresh && aged) TellStanding(topic, of, part);
  if (part.counted == freshness) return;
  if (part.counted) of.Count(*part.counted, -1);
  of.Count(freshness, 1);
  part.counted = freshness;
  if (datacenter == options_.datacenter)
    is_catching_up_ = of.counts.contains(Freshness::kCatchingUp);
}

void PartCache::AddWatched() {
  for (const auto& [datacenter, feed] : relay_.Feeds()) {
    for (const registry::Topic& topic : feed->Lacking()) {
      absl::Status why;
      FindOrAdd(datacenter, topic, why);
    }
  }
}

bool PartCache::UpdateKnown() {
  const uint64_t now = NowMs();
  std::vector<std::pair<std::string, uint64_t>> known;
  for (std::string& name : paths_.Datacenters()) known.emplace_back(std::move(name), 0);
  // Who tells may have just started. One that has nothing to be said of is let go sooner or later.
  for (const auto& [name, since] : known_) {
    const bool there = std::any_of(known.begin(), known.end(),
                                   [&name = name](const auto& each) { return each.first == name; });
    const auto found = datacenters_.find(name);
    const bool has_parts = found != datacenters_.end() && !found->second.parts.empty();
    const bool left = paths_.HasLeft(name) && since != 0 && now - since >= kLeftMs;
    if (!there && !left && (has_parts || since == 0 || now - since < kForgetMs)) {
      known.emplace_back(name, since == 0 ? now : since);
    }
  }
  const bool same = known == known_;
  known_ = std::move(known);
  const bool complete = IsComplete();
  const bool has_changed = complete_.exchange(complete) != complete || !same;
  if (has_changed) datacenters_changed_.Emit();
  return has_changed;
}

bool PartCache::IsComplete() const {
  if (!paths_.IsComplete()) return false;
  return known_.size() > 1 ||
         NowMs() - started_ms_ >= static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.settle));
}

void PartCache::Tick() {
  const uint64_t now = NowMs();
  const int64_t idle_since = (clock_.Monotonic() - options_.idle).nanos();
  bool changed =
      options_.dns != nullptr && options_.dns->Refresh(own_published_, MonotonicTime::Now());
  const uint64_t cluster_changes = paths_.cluster_changes();
  bool reopens = std::exchange(cluster_changes_, cluster_changes) != cluster_changes;
  if (options_.viewer) {
    const std::string viewer = options_.viewer();
    reopens = std::exchange(viewer_, viewer) != viewer || reopens;
  }
  if (UpdateKnown()) changed = true;
  const bool is_sweep = now - adopted_ms_ >= kRetryMs;
  if (is_sweep) {
    adopted_ms_ = now;
    AddWatched();
    if (options_.connect_early) ConnectEarly();
    ProbeLeaders(paths_, servers_, calls_);
  }
  for (auto& [name, of] : datacenters_) {
    const registry::Freshness before = of.freshness;
    const bool is_known =
        std::any_of(known_.begin(), known_.end(),
                    [&name = name](const auto& each) { return each.first == name; });
    if (of.is_current && is_known && !reopens && !is_sweep) continue;
    of.is_current = true;  // Until SetFreshness finds otherwise.
    ExpireWaiters(name, of);
    for (auto at = of.parts.begin(); at != of.parts.end();) {
      const registry::Topic& topic = at->first;
      Part& part = at->second;
      if (reopens && part.stream != 0) {
        Close(part);
        part.retry_ms = 0;
      }
      if (part.stream != 0) {
        FindBetterPath(name, topic, part);
      } else if (now >= part.retry_ms) {
        Open(name, topic, part);
      }
      const bool is_used =
          part.use->used_ns > idle_since || !part.waiters.empty() || of.feed->IsWatched(topic);
      if (part.always || (is_known && is_used)) {
        SetFreshness(name, topic, of, part);
        ++at;
        continue;
      }
      ++counters_.idle;
      at = LetGo(name, of, at);
      changed = true;
    }
    if (of.freshness != before) changed = true;
  }
  // What is told may have grown.
  while (part_octets_ > options_.octets_max && LetOldestGo()) changed = true;
  EvictIfShortOfMemory();
  if (changed) Publish();
  saver_.SaveIfDue(now);
  // A client agent without entries only follows the list of datacenters, which it gets once a
  // second.
  const bool is_idle = part_count_ == 0 && complete_ && !options_.connect_early;
  const auto tick = [this] { Tick(); };
  is_idle ? ticker_->AtNextSecond(tick) : ticker_->Once(kCacheTick, tick);
}

void PartCache::ExpireWaiters(const std::string& datacenter, Datacenter& of) {
  const uint64_t now = NowMs();
  const auto wait = static_cast<uint64_t>(absl::ToInt64Milliseconds(options_.wait));
  bool lacking = false;
  for (const auto& [topic, part] : of.parts) {
    lacking = lacking || !part.there;
    for (const Waiter& waiter : part.waiters) {
      if (now < waiter.deadline_ms || of.heard_ms + wait >= waiter.deadline_ms) continue;
      of.lost = true;
      if (part.stream != 0) {
        SetUnreached(datacenter, part.path, absl::UnavailableError("no answer"));
      }
    }
  }
  // Only attempts that go on can find it again.
  if (!lacking) of.lost = false;
  for (auto& [topic, part] : of.parts) {
    if (part.waiters.empty()) continue;
    if (of.lost) part.lost_ms = now;
    std::vector<Waiter> late;
    for (Waiter& waiter : std::exchange(part.waiters, {})) {
      const bool waits = !of.lost && now < waiter.deadline_ms;
      (waits ? part.waiters : late).push_back(std::move(waiter));
    }
    for (const Waiter& waiter : late) waiter.done(NoPathTo(datacenter));
  }
}

void PartCache::Publish() {
  CHECK(loop_.IsOwner());
  auto next = std::make_unique<registry::RemoteCatalogs>();
  next->complete = IsComplete();
  for (const auto& [name, since] : known_) {
    if (name == options_.datacenter) continue;
    next->datacenters[name];
    next->nearest.push_back(name);
  }
  if (options_.own) next->datacenters[options_.datacenter];
  for (const auto& [name, of] : datacenters_) {
    // One that is not known any more is none.
    const auto found = next->datacenters.find(name);
    if (found == next->datacenters.end()) continue;
    found->second = {.snapshot = of.snapshot, .parts = of.uses, .freshness = of.freshness};
    if (options_.dns != nullptr && name == options_.datacenter &&
        options_.dns->revived() != nullptr)
      found->second.snapshot = options_.dns->revived();
  }
  if (options_.own) {
    own_freshness_.Set(next->datacenters[options_.datacenter].freshness);
  }
  published_.Publish(std::move(next));
}

// The own datacenter ------------------------------------------------------------------------------

void PartCache::PublishOwn(Datacenter& of) {
  // DNS comes first, as the listeners acknowledge registrations.
  if (options_.dns != nullptr) options_.dns->Set(*of.snapshot, MonotonicTime::Now());
  Publish();
  const registry::Changes changes = of.catalog->changes();
  own_published_.Publish(of.catalog->MakeSnapshot());
  own_changes_.Emit(changes);
}

void PartCache::ApplyLocally(catalog::v1::Command command) {
  loop_.Post([this, command = std::move(command)] {
    const auto found = datacenters_.find(options_.datacenter);
    if (closing_ || found == datacenters_.end()) return;
    Datacenter& of = found->second;
    if (!of.catalog->ApplyLocally(command)) return;
    // The next update of this agent's node undoes what the servers have not accepted.
    for (const registry::Topic& topic : options_.own_always) {
      if (topic.kind() == registry::Topic::Kind::kWholeNode) of.parts.at(topic).needs_whole = true;
    }
    MakeSnapshots(options_.datacenter, of);
    PublishOwn(of);
  });
}

void PartCache::AfterLocalChanges(const std::function<void()>& then) {
  if (!loop_.Post(then)) then();
}

// The copy on disk --------------------------------------------------------------------------------

void PartCache::LoadKept() {
  for (const peer::v1::KeptPart& each : saver_.Load()) TakeKept(each);
  if (part_count_ > 0)
    PHAROS_LOG(kInfo, "agent.remote", "Loaded cached catalog entries: count=%d", part_count_);
  for (const registry::Topic& topic : options_.own_always) {
    Datacenter& of = datacenters_[options_.datacenter];
    const auto found = of.parts.find(topic);
    Part& part = found == of.parts.end() ? Add(options_.datacenter, topic) : found->second;
    part.always = true;
  }
  for (auto& [name, of] : datacenters_) {
    for (auto& [topic, part] : of.parts) SetFreshness(name, topic, of, part);
  }
  // Those that parts were kept of are known from before.
  for (const auto& [name, of] : datacenters_) known_.emplace_back(name, 0);
  UpdateKnown();
  Publish();
}

// Until a server is heard, nobody can say what has changed since.
void PartCache::TakeKept(const peer::v1::KeptPart& kept) {
  const std::string& datacenter = kept.datacenter();
  const std::optional<peer::v1::PartUpdate> update = UpdateOf(kept);
  if (!update || (datacenter == options_.datacenter && !options_.own)) return;
  const registry::Topic topic(kept.topic());
  if (!datacenters_.contains(datacenter) || !datacenters_[datacenter].parts.contains(topic)) {
    if (!update->first() || part_count_ >= options_.parts_max) return;
    Add(datacenter, topic);
  }
  Datacenter& of = datacenters_[datacenter];
  Part& part = of.parts.at(topic);
  part.stale = true;
  part.age_ms = std::max<int64_t>(1, absl::ToUnixMillis(clock_.Now()) - kept.fresh_unix_ms());
  part.since_ms = NowMs();
  Take(datacenter, topic, of, part, *update);
}

std::vector<PartSaver::Part> PartCache::ListParts() const {
  std::vector<PartSaver::Part> parts;
  for (const auto& [name, of] : datacenters_) {
    for (const auto& [topic, part] : of.parts) {
      if (!part.there) continue;
      parts.push_back({{name, topic}, of.original, std::nullopt});
      if (part.since_ms != 0)
        parts.back().stale_since_ms = static_cast<int64_t>(part.since_ms) - part.age_ms;
    }
  }
  return parts;
}

// Who passes it on --------------------------------------------------------------------------------

void PartCache::TellStanding(const registry::Topic& topic, Datacenter& of, Part& part) {
  part.told_ms = NowMs();
  PartFeed::Standing standing{.is_there = true, .is_direct = !part.path.by_neighbour};
  if (part.stale ||
      part.use->freshness.load(std::memory_order_relaxed) != registry::Freshness::kFresh)
    standing.stale_since_ms = static_cast<int64_t>(part.told_ms) - AgeMs(part, part.told_ms);
  of.feed->SetStanding(topic, standing);
  of.feed->Wake();
}

std::unique_ptr<PartReader> PartCache::Relay(const std::string& datacenter,
                                             const registry::Topic& topic,
                                             std::shared_ptr<PartAudience> audience, uint64_t id) {
  auto reader = relay_.FeedOf(datacenter)->Open(topic, std::move(audience), id);
  Want(datacenter, topic, [](const absl::Status&) {});
  return reader;
}

std::unique_ptr<PartWatcher> PartCache::Watch(const std::string& datacenter,
                                              const registry::Topic& topic,
                                              std::function<void()> ready) {
  return Relay(datacenter, topic,
               std::make_shared<PartAudience>(PartAudience::Options{.wake = std::move(ready)}), 1);
}

}  // namespace pharos::cluster
