#include "agent/local/catalog_sync.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_format.h"
#include "agent/local/registration.h"
#include "base/log.h"
#include "cluster/compat/log_version.h"
#include "cluster/members/node_claims.h"
#include "cluster/raft/state_full.h"
#include "cluster/raft/state_size.h"
#include "registry/records.h"
#include "registry/remote_catalogs.h"

namespace pharos::agent {
namespace {

// In full, however nothing seems to have changed: what others did to our entries is undone.
constexpr absl::Duration kSyncInterval = absl::Minutes(1);
constexpr absl::Duration kRetryMin = absl::Seconds(1);
constexpr absl::Duration kRetryMax = absl::Minutes(1);
// Requests wait for the comparison that follows a refusal for lack of room, so it does not back
// off.
constexpr absl::Duration kSyncAfterRefusal = absl::Milliseconds(100);
// Gossip takes a fraction of this. An agent that stays outside of the pool logs why.
constexpr absl::Duration kResolvableWithin = absl::Seconds(3);

bool Registers(const catalog::v1::Command& command) {
  return command.has_register_() || std::ranges::any_of(command.batch().commands(), Registers);
}

// Who removes something puts a registration of its own node beside it, by which the leader knows
// whether that is for it to remove (cluster/members/node_claims.h).
void SayWhoAsks(const catalog::v1::Node& self, catalog::v1::Command& command) {
  if (Registers(command)) return;
  if (!command.has_batch()) {
    catalog::v1::Command single;
    single.Swap(&command);
    command.mutable_batch()->add_commands()->Swap(&single);
  }
  catalog::v1::Register& who = *command.mutable_batch()->add_commands()->mutable_register_();
  *who.mutable_node() = self;
  who.set_skip_node_update(true);
}

// Not the want of a leader, nor a server that went away in the middle.
bool IsRefusal(const absl::Status& failure) {
  return !absl::IsUnavailable(failure) && !absl::IsUnknown(failure);
}

// Lines of the log for a change that a server has acknowledged.
std::vector<std::string> SyncedLines(const catalog::v1::Command& command) {
  std::vector<std::string> lines;
  for (const catalog::v1::Command& single : command.batch().commands()) {
    for (const catalog::v1::Service& service : single.register_().services()) {
      lines.push_back(absl::StrFormat("Synced service: service=%s", service.id()));
    }
    if (!single.deregister().service_id().empty()) {
      lines.push_back(
          absl::StrFormat("Deregistered service: service=%s", single.deregister().service_id()));
    }
  }
  return lines;
}

}  // namespace

absl::Status Leaving() { return absl::UnavailableError("this agent is leaving its cluster"); }

CatalogSync::CatalogSync(const Parts& parts, std::shared_ptr<LoopMailbox> mailbox)
    : parts_(parts),
      mailbox_(std::move(mailbox)),
      random_(SecureRandomU64()),
      waits_(parts.loop.uv()),
      backoff_(kRetryMin),
      sync_timer_(parts.loop.uv()),
      repair_timer_(parts.loop.uv()),
      look_timer_(parts.loop.uv()),
      refusal_timer_(parts.loop.uv()) {}

void CatalogSync::Leave() {
  leaving_ = true;
  sync_timer_.Cancel();
  repair_timer_.Cancel();
  look_timer_.Cancel();
}

void CatalogSync::Propose(catalog::v1::Command command, Done done, std::string synced) {
  if (!Registers(command)) {
    // A removal is refused only because the catalog lacks this node, and so has nothing to remove.
    done = [done = std::move(done)](const absl::Status& status) {
      done(cluster::IsStateFull(status) ? absl::OkStatus() : status);
    };
  }
  SayWhoAsks(parts_.node.node(), command);
  const uint64_t number = ++proposed_;
  parts_.tokens.LeaveOutRefused(node_name(), command);
  if (parts_.clock.Monotonic() < older_servers_until_) cluster::RewriteForOlder(command);
  parts_.catalog.Propose(
      std::move(command), parts_.tokens.MakeAuthor(),
      [this, mailbox = mailbox_, dns = dns_mailbox_, number, done = std::move(done),
       synced = std::move(synced)](const absl::StatusOr<uint64_t>& outcome) {
        const auto answer = [this, mailbox, number, done, synced, status = outcome.status()] {
          LoopMailbox::Post(mailbox, [this, number, done, synced, status] {
            OnProposed(number, status, synced, done);
          });
        };
        if (dns == nullptr || !LoopMailbox::Post(dns, answer)) answer();
      });
}

void CatalogSync::OnProposed(uint64_t number, const absl::Status& status, const std::string& synced,
                             const Done& done) {
  const bool is_full = cluster::IsStateFull(status);
  if (status.ok()) {
    if (!synced.empty()) WriteLog(LogLevel::kInfo, "agent", synced);
  } else {
    if (absl::IsFailedPrecondition(status))
      older_servers_until_ = parts_.clock.Monotonic() + kSyncInterval;
    if (IsRefusal(status)) {
      PHAROS_LOG(kError, "agent", "The catalog rejected a change%s: %s",
                 is_full ? "" : ", retrying", std::string(status.message()));
    } else {
      PHAROS_LOG(kWarn, "agent", "No server acknowledged a change, retrying: %s",
                 std::string(status.message()));
    }
    ++failures_;
    error_ = std::string(status.message());
    out_of_step_ = true;
    SyncIn(backoff_);
  }
  if (is_full && !std::exchange(is_refusal_due_, true)) {
    refusal_timer_.Once(kSyncAfterRefusal, [this] {
      is_refusal_due_ = false;
      Sync([](const absl::Status&) {});
    });
  }
  answered_ = std::max(answered_, number);
  // InvalidArgument is the author's to mend; all else is ours to try again.
  done(absl::IsInvalidArgument(status) || is_full ? status : absl::OkStatus());
  while (!waiting_for_answer_.empty() && waiting_for_answer_.front().first <= answered_) {
    const TimedWaits::Id wait = waiting_for_answer_.front().second;
    waiting_for_answer_.pop_front();
    waits_.End(wait);
  }
  RepairLoss();
}

void CatalogSync::AfterProposed(absl::Duration limit, std::function<void()> then) {
  if (proposed_ == answered_) return then();
  waiting_for_answer_.emplace_back(proposed_, waits_.Add(limit, std::move(then)));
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
  if (out_of_step_ || !parts_.catalog.has_leader()) return true;
  const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
  const registry::NodeEntry* const entry = snapshot->FindNode(registry::LowerCase(node_name()));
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
  SyncIn(absl::ZeroDuration());
}

uint64_t CatalogSync::index() const {
  const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
  return snapshot->index();
}

void CatalogSync::WhenInStep(Indexed done) {
  if (out_of_step_) {
    waiting_for_step_.push_back(std::move(done));
    return;
  }
  done(index());
}

void CatalogSync::FoundInStep() {
  out_of_step_ = false;
  std::vector<Indexed> waiting;
  waiting.swap(waiting_for_step_);
  for (Indexed& done : waiting) WhenInStep(std::move(done));
}

CatalogSync::Loss CatalogSync::FindLoss() const {
  // Counting is enough to see what others took away, and costs the same however much there is.
  const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
  const registry::NodeEntry* entry = snapshot->FindNode(registry::LowerCase(node_name()));
  if (entry == nullptr) return Loss::kNode;
  const size_t services =
      parts_.state.services.size() + static_cast<size_t>(parts_.node.services_size());
  const size_t checks = parts_.state.checks.size() + static_cast<size_t>(parts_.node.checks_size());
  const bool all = entry->services.size() >= services && entry->checks.size() >= checks;
  return all ? Loss::kNone : Loss::kPart;
}

void CatalogSync::OnEntryChanged() {
  AnswerResolvable();
  RepairLoss();
  if (leaving_ || std::exchange(look_due_, true)) return;
  look_timer_.Once(kRetryMin, [this] { RepairOverwritten(); });
}

void CatalogSync::OnCatalogReplaced() {
  replaced_ = true;
  OnEntryChanged();
}

void CatalogSync::RepairOverwritten() {
  // While a change of ours is under way, the catalog rightly differs.
  if (!is_quiet()) return look_timer_.Once(kRetryMin, [this] { RepairOverwritten(); });
  look_due_ = false;
  if (replaced_) return Sync([](const absl::Status&) {});
  // A token may have arrived while a change that lacked it was under way.
  RepairLoss();
  std::optional<std::string> id;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
    const registry::NodeEntry* entry = snapshot->FindNode(registry::LowerCase(node_name()));
    if (entry != nullptr) id = FindChangedHeld(*entry, parts_.state, held_seen_index_);
    held_seen_index_ = snapshot->index();
  }
  if (!id) return;
  PHAROS_LOG(kInfo, "agent",
             "The catalog differs from a leased instance, registering it again: service=%s", *id);
  Sync([](const absl::Status&) {});
}

void CatalogSync::RepairLoss() {
  // While the state is full, comparisons are repeated anyway.
  if (!is_quiet() || leaving_ || is_state_full_) return;
  const Loss loss = FindLoss();
  if (loss == Loss::kNone) return;
  // Without the node at once, but ever more slowly where somebody takes it away again and again.
  absl::Duration delay = loss == Loss::kNode ? absl::ZeroDuration() : kRetryMin;
  if (parts_.clock.Monotonic() - last_repair_ < kSyncInterval) {
    delay = std::clamp(repair_delay_ * 2, kRetryMin, kRetryMax);
  }
  repairing_ = true;
  repair_timer_.Once(delay, [this, delay] {
    repairing_ = false;
    // What is only late has come meanwhile.
    if (FindLoss() == Loss::kNone) return;
    repair_delay_ = delay;
    last_repair_ = parts_.clock.Monotonic();
    PHAROS_LOG(kInfo, "agent",
               "The catalog is missing services or checks from this agent, registering them again");
    Sync([](const absl::Status&) {});
  });
}

void CatalogSync::Sync(Done done) {
  if (leaving_) return done(Leaving());
  ++syncs_;
  const registry::Topic part = registry::Topic::WholeNode(registry::LowerCase(node_name()));
  parts_.catalog.Fetch(
      {part}, [this, mailbox = mailbox_, done = std::move(done)](const absl::Status& there) {
        LoopMailbox::Post(mailbox, [this, there, done] {
          if (there.ok()) return Compare(done);
          --syncs_;
          ++failures_;
          SyncIn(kRetryMin);
          done(there);
        });
      });
}

std::optional<catalog::v1::Command> CatalogSync::MakeCorrection(bool may_grow) {
  std::optional<catalog::v1::Command> command;
  {
    const Published<registry::Snapshot>::ReadGuard snapshot(parts_.catalog.published());
    const registry::NodeEntry* entry = snapshot->FindNode(registry::LowerCase(node_name()));
    if (entry != nullptr) parts_.adopt(*entry);
    catalog::v1::Register wanted = MakeRegistration(parts_.node, parts_.state);
    if (entry != nullptr) KeepWaitingOutputs(*entry, parts_.state, wanted);
    command = MakeSync(entry, wanted);
    if (command && !may_grow) {
      if (entry == nullptr) return std::nullopt;
      cluster::DropGrowth(*command->mutable_batch(), *entry);
    }
  }
  if (command) parts_.tokens.LeaveOutRefused(node_name(), *command);
  if (command && parts_.clock.Monotonic() < older_servers_until_)
    cluster::RewriteForOlder(*command);
  return command;
}

void CatalogSync::SyncWithoutGrowth() {
  std::optional<catalog::v1::Command> command = leaving_ ? std::nullopt : MakeCorrection(false);
  if (!command) return FoundInStep();
  parts_.catalog.Propose(*std::move(command), parts_.tokens.MakeAuthor(),
                         [this, mailbox = mailbox_](const absl::StatusOr<uint64_t>& outcome) {
                           // Otherwise the next comparison tries again.
                           if (outcome.ok()) LoopMailbox::Post(mailbox, [this] { FoundInStep(); });
                         });
}

void CatalogSync::Compare(Done done) {
  replaced_ = false;
  std::optional<catalog::v1::Command> command = MakeCorrection(true);
  std::vector<std::string> synced = command ? SyncedLines(*command) : std::vector<std::string>();
  const auto finish = [this, synced = std::move(synced),
                       done = std::move(done)](const absl::Status& status) {
    OnCompared(status, synced);
    AnswerResolvable();
    done(status);
  };
  if (!command) return finish(absl::OkStatus());
  parts_.catalog.Propose(*std::move(command), parts_.tokens.MakeAuthor(),
                         [mailbox = mailbox_, finish](const absl::StatusOr<uint64_t>& outcome) {
                           LoopMailbox::Post(
                               mailbox, [finish, status = outcome.status()] { finish(status); });
                         });
}

void CatalogSync::OnCompared(const absl::Status& status, const std::vector<std::string>& synced) {
  --syncs_;
  is_state_full_ = cluster::IsStateFull(status);
  if (is_state_full_) SyncWithoutGrowth();
  if (!status.ok()) {
    if (absl::IsFailedPrecondition(status))
      older_servers_until_ = parts_.clock.Monotonic() + kSyncInterval;
    if (IsRefusal(status)) {
      PHAROS_LOG(kError, "agent", "The catalog rejected this agent's services and checks: %s",
                 std::string(status.message()));
    }
    ++failures_;
    error_ = std::string(status.message());
    backoff_ = std::min(backoff_ * 2, kRetryMax);
    return SyncIn(backoff_);
  }
  FoundInStep();
  error_.clear();
  backoff_ = kRetryMin;
  // A copy without a server is in step with nobody.
  if (!parts_.catalog.has_leader()) return SyncIn(kRetryMin);
  if (last_ == MonotonicTime::InfinitePast())
    WriteLog(LogLevel::kInfo, "agent", "Synced node info");
  last_ = parts_.clock.Monotonic();
  for (const std::string& line : synced) WriteLog(LogLevel::kInfo, "agent", line);
  SyncIn(kSyncInterval);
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
