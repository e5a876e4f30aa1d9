#include "agent/local/sync/catalog_sync.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_format.h"
#include "agent/local/state/registration.h"
#include "base/log/log.h"
#include "cluster/members/node_claims.h"
#include "registry/records/records.h"
#include "registry/snapshot/topic.h"

namespace pharos::agent {
namespace {

// In full, however nothing seems to have changed: what others did to our entries is undone.
constexpr absl::Duration kSyncInterval = absl::Minutes(1);
// Nothing announces that acl.down_policy has ceased to apply. And the snapshot of the last step
// keeps what the catalog has dropped since.
constexpr absl::Duration kStepInterval = absl::Seconds(1);
// Gossip takes a fraction of this. An agent that stays outside of the pool logs why.
constexpr absl::Duration kResolvableWithin = absl::Seconds(3);

// Lines of the log for a command that a server has acknowledged. Leases log their own changes.
std::vector<std::string> SyncedLines(const catalog::v1::Command& command, const LocalState& state) {
  const auto& batch = command.batch().commands();
  std::set<std::string> removed_checks;
  for (const auto& single : batch) removed_checks.insert(single.deregister().check_id());
  std::vector<std::string> lines;
  for (const auto& single : batch) {
    const std::string& id = single.deregister().service_id();
    if (id.empty() || removed_checks.contains(registry::LowerCase(LeaseCheckId(id)))) continue;
    lines.push_back(absl::StrFormat("Deregistered service: service=%s", id));
  }
  const catalog::v1::Command& last = batch.empty() ? command : *batch.rbegin();
  for (const auto& service : last.register_().services()) {
    const LocalService* const local = state.FindService(service.id());
    if (local != nullptr && local->source == Source::kLease) continue;
    lines.push_back(absl::StrFormat("Synced service: service=%s", service.id()));
  }
  return lines;
}

}  // namespace

absl::Status Leaving() { return absl::UnavailableError("this agent is leaving its cluster"); }

CatalogSync::CatalogSync(const Parts& parts, std::shared_ptr<LoopMailbox> mailbox)
    : parts_(parts),
      mailbox_(std::move(mailbox)),
      random_(SecureRandomU64()),
      planner_(parts.node, parts.state, parts.tokens, parts.adopt, random_.Next()),
      waits_(parts.loop.uv()),
      sync_timer_(parts.loop.uv()),
      step_timer_(parts.loop.uv()) {}

void CatalogSync::Start() {
  if (!seen_) seen_ = Catalog::Pin(Catalog::ReadGuard(parts_.catalog.published()));
  Wake();
}

void CatalogSync::Leave() {
  leaving_ = true;
  sync_timer_.Cancel();
  step_timer_.Cancel();
  seen_ = {};
  for (const auto& [change, done] : std::exchange(waiting_for_outcome_, {})) done(Leaving());
}

void CatalogSync::Wake() {
  if (std::exchange(is_step_due_, true)) return;
  LoopMailbox::Post(mailbox_, [this] {
    is_step_due_ = false;
    Step();
  });
}

void CatalogSync::Push(Done done) {
  // A write would bring back the node that the others are removing.
  if (leaving_) return done(Leaving());
  waiting_for_outcome_.emplace(planner_.TrackChange(), std::move(done));
  Wake();
}

void CatalogSync::Step() {
  if (!seen_ || leaving_) return;
  const MonotonicTime now = MonotonicTime::Now();
  const Catalog::Pin before =
      std::exchange(seen_, Catalog::Pin(Catalog::ReadGuard(parts_.catalog.published())));
  SyncPlanner::Plan plan = planner_.Next(*before, *seen_, now, parts_.clock.Now());
  const auto step = [this] { Step(); };
  if (plan.next - now >= kStepInterval) {
    step_timer_.AtNextSecond(step);
  } else {
    step_timer_.Once(absl::Ceil(plan.next - now, absl::Milliseconds(1)), step);
  }
  if (plan.repairs > 0) {
    PHAROS_LOG(kInfo, "agent",
               "The catalog lacks or has changed services or checks of this agent, registering "
               "them again: count=%d",
               plan.repairs);
  }
  for (SyncPlanner::Request& request : plan.requests) Send(std::move(request));
  for (const SyncPlanner::Outcome& outcome : plan.outcomes) {
    waiting_for_outcome_.extract(outcome.change).mapped()(outcome.status);
  }
  NoteSynced();
  AnswerResolvable();
  if (planner_.is_behind()) return;
  for (const Indexed& done : std::exchange(waiting_for_step_, {})) done(index());
}

void CatalogSync::Send(SyncPlanner::Request request) {
  const auto on_result =
      [this, id = request.id, is_split = request.is_split,
       lines = SyncedLines(request.command, parts_.state)](const absl::Status& status) {
        if (status.ok()) {
          for (const std::string& line : lines) WriteLog(LogLevel::kInfo, "agent", line);
        } else if (!is_split) {
          LogFailure(status);
        }
        planner_.OnResult(id, status, MonotonicTime::Now());
        if (status.ok() && error().empty()) logged_error_.clear();
        Wake();
      };
  parts_.catalog.Propose(
      std::move(request.command), std::move(request.author),
      [mailbox = mailbox_, dns = dns_queue_, on_result](const absl::StatusOr<uint64_t>& result) {
        const auto answer = [mailbox, on_result, status = result.status()] {
          LoopMailbox::Post(mailbox, [on_result, status] { on_result(status); });
        };
        if (dns == nullptr || !dns->Post(answer)) answer();
      });
}

void CatalogSync::LogFailure(const absl::Status& status) {
  const std::string error(status.message());
  if (std::exchange(logged_error_, error) == error) return;
  if (absl::IsUnavailable(status) || absl::IsUnknown(status)) {
    PHAROS_LOG(kWarn, "agent", "No server acknowledged a change, retrying: %s", error);
  } else {
    PHAROS_LOG(kError, "agent", "The catalog rejected a change: %s", error);
  }
}

void CatalogSync::WhenResolvable(std::string service_id, std::function<void()> then) {
  if (IsResolvable(service_id)) return then();
  const uint64_t number = ++unresolved_count_;
  const TimedWaits::Id wait = waits_.Add(kResolvableWithin, [this, number, then = std::move(then)] {
    // Still there after the limit: later registrations would wait in vain as well.
    if (unresolved_.erase(number) > 0) joining_ = false;
    then();
  });
  unresolved_[number] = {std::move(service_id), wait};
}

bool CatalogSync::IsResolvable(const std::string& service_id) {
  // Waiting would not help in these cases.
  if (planner_.is_behind() || !parts_.catalog.has_leader()) return true;
  const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
  const registry::NodeEntry* const entry = FindOwnNode(*snapshot, parts_.node);
  if (entry == nullptr) return false;
  // An on-demand agent receives the change separately from its outcome.
  const bool has_service =
      parts_.state.FindService(service_id) == nullptr || entry->FindService(service_id) != nullptr;
  if (!has_service) return false;
  if (joining_) {
    // A sync in flight may carry the node's check, which a server can still mark as critical.
    const registry::HealthCheck* const alive = cluster::FindSerfHealth(*entry);
    joining_ = syncs_ > 0 || alive == nullptr || alive->status == registry::Health::kCritical;
  }
  return !joining_;
}

void CatalogSync::AnswerResolvable() {
  std::vector<TimedWaits::Id> due;
  std::erase_if(unresolved_, [&](const auto& entry) {
    const auto& [service_id, wait] = entry.second;
    if (!IsResolvable(service_id)) return false;
    due.push_back(wait);
    return true;
  });
  for (const TimedWaits::Id wait : due) waits_.End(wait);
}

void CatalogSync::OnCaughtUp() {
  joining_ = true;
  planner_.OnCaughtUp();
  Wake();
  SyncIn(absl::ZeroDuration());
}

uint64_t CatalogSync::index() const {
  const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
  return snapshot->index();
}

void CatalogSync::WhenInStep(Indexed done) {
  if (planner_.is_behind()) {
    waiting_for_step_.push_back(std::move(done));
    return;
  }
  done(index());
}

void CatalogSync::Sync(Done done) {
  if (leaving_) return done(Leaving());
  ++syncs_;
  const registry::Topic part =
      registry::Topic::WholeNode(registry::LowerCase(parts_.node.node().name()));
  parts_.catalog.Fetch(
      {part}, [this, mailbox = mailbox_, done = std::move(done)](const absl::Status& there) {
        LoopMailbox::Post(mailbox, [this, there, done] {
          if (there.ok()) return Compare(done);
          --syncs_;
          ++failed_fetches_;
          SyncIn(SyncPlanner::kRetryMin);
          done(there);
        });
      });
}

void CatalogSync::Compare(Done done) {
  if (leaving_) return done(Leaving());
  const Catalog::Pin snapshot{Catalog::ReadGuard(parts_.catalog.published())};
  // A copy without a server is in step with nobody.
  const bool is_current = parts_.catalog.has_leader();
  waiting_for_outcome_.emplace(
      planner_.CompareAll(*snapshot),
      [this, is_current, done = std::move(done)](const absl::Status& status) {
        --syncs_;
        has_compared_ = is_current;
        SyncIn(is_current ? kSyncInterval : SyncPlanner::kRetryMin);
        NoteSynced();
        done(status);
      });
  Wake();
}

void CatalogSync::NoteSynced() {
  if (!error().empty() || !std::exchange(has_compared_, false)) return;
  if (last_ == MonotonicTime::InfinitePast())
    WriteLog(LogLevel::kInfo, "agent", "Synced node info");
  last_ = parts_.clock.Monotonic();
}

void CatalogSync::SyncIn(absl::Duration delay) {
  if (leaving_) return;
  // Not in step with the other agents.
  const auto jitter_ms = static_cast<uint32_t>(absl::ToInt64Milliseconds(delay) / 4 + 1);
  delay += absl::Milliseconds(random_.Below(jitter_ms));
  // A comparison that has just ended may have begun before the reason for an earlier request.
  const MonotonicTime due = MonotonicTime::Now() + delay;
  if (due >= sync_due_) return;
  sync_due_ = due;
  sync_timer_.Once(delay, [this] {
    sync_due_ = MonotonicTime::InfiniteFuture();
    Sync([](const absl::Status&) {});
  });
}

}  // namespace pharos::agent
