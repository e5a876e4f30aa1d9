#include "agent/local/sync/sync_planner.h"

#include <algorithm>
#include <limits>

#include "agent/local/state/registration.h"
#include "agent/local/sync/sync_request.h"
#include "cluster/raft/state/state_full.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

constexpr size_t kCheckBytesPerRequest = size_t{256} << 10;
constexpr size_t kSplitRequestsMax = 64;
// Beyond this many failing records, removals of what the catalog lacks are given up. Only a long
// outage leads to that, and a comparison of everything follows it.
constexpr size_t kFailingRemovalsMax = 4096;

absl::Duration BackoffAfter(int attempts) {
  return std::min(SyncPlanner::kRetryMin * (1 << std::min(attempts, 8)), SyncPlanner::kRetryMax);
}

// The server judged by tokens or records that this agent had not received.
bool IsDisagreement(const absl::Status& status) {
  return absl::IsPermissionDenied(status) || absl::IsNotFound(status);
}

// Whether one record can be the cause, and the others be acceptable.
bool IsOfOneRecord(const absl::Status& status) {
  return IsDisagreement(status) || absl::IsInvalidArgument(status) || cluster::IsStateFull(status);
}

}  // namespace

std::set<RecordKey> SyncPlanner::TakeChanged() {
  for (const RecordKey& key : state_.changed) {
    tokens_.Remember(key);
    if (const auto sent = in_flight_.find(key); sent != in_flight_.end()) {
      sent->second.changed_here = true;
    }
  }
  return std::exchange(state_.changed, {});
}

SyncPlanner::Id SyncPlanner::TrackChange() { return Track(TakeChanged()); }

SyncPlanner::Id SyncPlanner::Track(const std::set<RecordKey>& keys) {
  const Id id = ++last_id_;
  for (const RecordKey& key : keys) queued_[key].push_back(id);
  if (keys.empty()) {
    plan_.outcomes.push_back({.change = id, .status = absl::OkStatus()});
  } else {
    changes_[id].records = keys.size();
  }
  return id;
}

SyncPlanner::Id SyncPlanner::CompareAll(const registry::Snapshot& catalog) {
  const registry::NodeEntry* const entry = FindOwnNode(catalog, node_);
  std::set<RecordKey> keys = TakeChanged();
  tokens_.RememberAll();
  for (const RecordKey& key : ListRecords(node_, state_, entry)) {
    if (key.kind == RecordKey::Kind::kService && !IsTracked(key) && !keys.contains(key)) {
      if (const registry::Service* const there = acl::FindService(entry, key.id)) adopt_(*there);
    }
    if (denied_.erase(key) > 0 || (Differs(key, node_, state_, entry) && !MayBeUnread(key))) {
      keys.insert(key);
    }
  }
  // The rest are removals of what neither side has.
  for (const RecordKey& key : std::exchange(denied_, {})) tokens_.Forget(key);
  return Track(keys);
}

void SyncPlanner::OnCaughtUp() {
  retries_ = 0;
  Requeue(failed_);
}

void SyncPlanner::Requeue(std::set<RecordKey>& keys) {
  for (const RecordKey& key : std::exchange(keys, {})) queued_.try_emplace(key);
}

bool SyncPlanner::IsTracked(const RecordKey& key) const {
  return queued_.contains(key) || split_.contains(key) || in_flight_.contains(key) ||
         denied_.contains(key) || failed_.contains(key);
}

bool SyncPlanner::MayBeUnread(const RecordKey& key) const {
  return !state_.is_complete && !Differs(key, node_, state_, nullptr);
}

void SyncPlanner::Settle(const std::vector<Id>& changes, const absl::Status& status) {
  for (const Id id : changes) {
    Change& change = changes_.at(id);
    if (absl::IsInvalidArgument(status) || cluster::IsStateFull(status)) {
      change.status.Update(status);
    }
    if (--change.records > 0) continue;
    plan_.outcomes.push_back({.change = id, .status = change.status});
    changes_.erase(id);
  }
}

void SyncPlanner::ClearFailure(const RecordKey& key) {
  // A later request for it may have failed already.
  if (failed_.contains(key)) return;
  failing_.erase(key);
  behind_.erase(key);
  if (!failing_.empty()) return;
  error_.clear();
  retries_ = 0;
}

void SyncPlanner::OnResult(Id request, const absl::Status& status, MonotonicTime now) {
  const Sent sent = std::move(sent_.extract(request).mapped());
  for (const RecordKey& key : sent.written) {
    InFlight& flight = in_flight_.at(key);
    if (--flight.requests > 0) continue;
    if (flight.changed_here) queued_.try_emplace(key);
    unverified_[key] |= flight.changed_there;
    in_flight_.erase(key);
  }
  if (absl::IsUnknown(status)) late_requests_until_ = now + kLateRequestMax;
  // A removal does not fit only if the catalog lacks this node, and so has nothing to remove.
  if (status.ok() || (!sent.registers && cluster::IsStateFull(status))) {
    for (const auto& [key, changes] : sent.records) {
      ClearFailure(key);
      Settle(changes, absl::OkStatus());
    }
  } else if (sent.records.size() > 1 && IsOfOneRecord(status)) {
    for (const auto& [key, changes] : sent.records) {
      std::vector<Id>& waiting = split_[key];
      waiting.insert(waiting.end(), changes.begin(), changes.end());
    }
  } else {
    Fail(sent, status, now);
  }
}

void SyncPlanner::Fail(const Sent& sent, const absl::Status& status, MonotonicTime now) {
  ++failures_;
  error_ = std::string(status.message());
  for (const auto& [key, changes] : sent.records) {
    failed_.insert(key);
    failing_.insert(key);
    if (cluster::IsStateFull(status)) {
      behind_.erase(key);
    } else {
      behind_.insert(key);
    }
    Settle(changes, status);
  }
  absl::Duration delay = BackoffAfter(retries_);
  if (absl::IsUnavailable(status) || absl::IsUnknown(status)) {
    // A request waits for a leader by itself, so there is no need to back off further.
    delay = retries_ == 0 ? absl::ZeroDuration() : kRetryMin;
  } else if (IsDisagreement(status)) {
    if (sent.generation != generation_) delay = absl::ZeroDuration();
    awaits_catalog_ = true;
  }
  // Agents that have failed together do not retry together.
  retry_at_ = std::min(retry_at_, now + delay - delay * random_.Below(256) / 1024);
}

void SyncPlanner::OnRecordChanged(const RecordKey& key) {
  if (denied_.erase(key) > 0) queued_.try_emplace(key);
  if (const auto sent = in_flight_.find(key); sent != in_flight_.end()) {
    sent->second.changed_there = true;
  } else {
    unverified_[key] = true;
  }
}

void SyncPlanner::Observe(const registry::NodeEntry* before, const registry::NodeEntry* entry) {
  if (before == entry) return;
  ++generation_;
  if (std::exchange(awaits_catalog_, false)) Requeue(failed_);
  // Creating the node needs a permission that changing its services does not.
  if (before == nullptr) Requeue(denied_);
  const registry::NodeEntry none;
  const registry::NodeEntry& was = before == nullptr ? none : *before;
  const registry::NodeEntry& is = entry == nullptr ? none : *entry;
  if (was.node != is.node) OnRecordChanged(RecordKey::Node());
  registry::ForEachChanged(was.services, is.services, [this](const auto* old, const auto* now) {
    const std::string id = (now != nullptr ? now : old)->id.str();
    OnRecordChanged(RecordKey::Service(id));
    // Whether a check may be written depends on its service in the catalog.
    for (const LocalCheck* check : state_.ChecksOf(id)) {
      OnRecordChanged(RecordKey::Check(check->definition.id));
    }
  });
  registry::ForEachChanged(was.checks, is.checks, [this](const auto* old, const auto* now) {
    OnRecordChanged(RecordKey::Check((now != nullptr ? now : old)->id));
  });
}

// As in Consul, what others add to the node stays until the next comparison of everything, and so
// do their changes of the node itself. But neither can be told from a late request of this agent.
bool SyncPlanner::NeedsRepair(const RecordKey& key, bool has_changed,
                              const registry::NodeEntry* entry, MonotonicTime now) const {
  if (IsTracked(key) || MayBeUnread(key)) return false;
  const bool is_own = key.kind == RecordKey::Kind::kService
                          ? state_.service_spellings.contains(key.id)
                          : state_.check_spellings.contains(key.id);
  return (now < late_requests_until_ || (has_changed && is_own) || !IsInCatalog(entry, key)) &&
         Differs(key, node_, state_, entry);
}

void SyncPlanner::Repair(const registry::NodeEntry* entry, MonotonicTime now) {
  if (now - repaired_at_ > 2 * kRetryMax) repairs_ = 0;
  for (const auto& [key, has_changed] : std::exchange(unverified_, {})) {
    if (has_changed && key.kind == RecordKey::Kind::kService && !IsTracked(key)) {
      if (const registry::Service* const there = acl::FindService(entry, key.id)) adopt_(*there);
    }
    if (behind_.contains(key) && !Differs(key, node_, state_, entry)) behind_.erase(key);
    if (!NeedsRepair(key, has_changed, entry, now)) continue;
    if (has_changed && now < late_requests_until_) {
      queued_.try_emplace(key);
      continue;
    }
    // An on-demand agent receives a change later than its acknowledgement. The delay also keeps
    // two writers that disagree from flooding the servers.
    damaged_.insert(key);
    const bool is_urgent = has_changed && entry == nullptr && repairs_ == 0;
    repair_at_ =
        std::min(repair_at_, is_urgent ? now : now + BackoffAfter(std::max(repairs_ - 1, 0)));
  }
  if (now < repair_at_) return;
  repair_at_ = MonotonicTime::InfiniteFuture();
  for (const RecordKey& key : std::exchange(damaged_, {})) {
    if (!NeedsRepair(key, true, entry, now)) continue;
    queued_.try_emplace(key);
    ++plan_.repairs;
  }
  if (plan_.repairs == 0) return;
  ++repairs_;
  repaired_at_ = now;
}

void SyncPlanner::Send(Records& queue, size_t count, const registry::NodeEntry* entry,
                       RegistrationTokens::Review& review) {
  SyncRequest request(node_, state_, entry, review);
  Sent sent;
  for (; count > 0 && !queue.empty() && request.check_bytes() < kCheckBytesPerRequest; --count) {
    auto record = queue.extract(queue.begin());
    const RecordKey& key = record.key();
    failed_.erase(key);
    denied_.erase(key);
    const bool gives_up = failing_.size() > kFailingRemovalsMax && failing_.contains(key) &&
                          !IsInCatalog(entry, key) && !Differs(key, node_, state_, entry);
    if (!gives_up) request.Add(key);
    if (request.written().contains(key)) {
      sent.records.insert(std::move(record));
    } else {
      ClearFailure(key);
      Settle(record.mapped(), absl::OkStatus());
    }
  }
  denied_.insert(request.denied().begin(), request.denied().end());
  if (sent.records.empty()) return;
  catalog::v1::Command command = request.Finish();
  sent.written = request.written();
  sent.registers = request.registers();
  sent.generation = generation_;
  for (const RecordKey& key : sent.written) ++in_flight_[key].requests;
  sent_.emplace(++last_id_, std::move(sent));
  plan_.requests.push_back({.id = last_id_,
                            .command = std::move(command),
                            .author = review.author(),
                            .is_split = &queue == &split_});
}

SyncPlanner::Plan SyncPlanner::Next(const registry::Snapshot& before,
                                    const registry::Snapshot& catalog, MonotonicTime now,
                                    WallTime date) {
  const registry::NodeEntry* const entry = FindOwnNode(catalog, node_);
  for (const RecordKey& key : TakeChanged()) queued_.try_emplace(key);
  Observe(FindOwnNode(before, node_), entry);
  const bool has_new_tokens = tokens_.Refresh(catalog);
  if (has_new_tokens) {
    ++generation_;
    Requeue(denied_);
    if (std::exchange(awaits_catalog_, false)) Requeue(failed_);
  }
  if (now >= retry_at_ && !failed_.empty()) {
    ++retries_;
    Requeue(failed_);
  }
  if (failed_.empty()) retry_at_ = MonotonicTime::InfiniteFuture();
  Repair(entry, now);

  // Nothing waits for long behind a request, which may hang: an agent that is cut off applies its
  // requests to its own copy of the catalog.
  const bool sends_batch =
      !queued_.empty() && (sent_.empty() || now >= batch_sent_at_ + kBatchDelay);
  if (sends_batch || !split_.empty() || has_new_tokens) {
    RegistrationTokens::Review review(tokens_, catalog, node_.node().name(), date);
    while (!split_.empty() && sent_.size() < kSplitRequestsMax) Send(split_, 1, entry, review);
    if (sends_batch) batch_sent_at_ = now;
    while (sends_batch && !queued_.empty()) {
      Send(queued_, std::numeric_limits<size_t>::max(), entry, review);
    }
    if (has_new_tokens || tokens_.has_lapsed_token()) review.ReportLapsedToken();
  }

  plan_.next = std::min(retry_at_, repair_at_);
  if (!queued_.empty()) plan_.next = std::min(plan_.next, batch_sent_at_ + kBatchDelay);
  return std::exchange(plan_, {});
}

}  // namespace pharos::agent
