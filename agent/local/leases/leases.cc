#include "agent/local/leases/leases.h"

#include <algorithm>

#include "absl/strings/str_format.h"
#include "agent/local/leases/lease_drains.h"
#include "agent/local/leases/stored_lease.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "cluster/raft/state/state_full.h"
#include "registry/records/records.h"
#include "rpc/calls/instances.h"
#include "rpc/requests/errors.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {
namespace {

using discovery::v1::HoldOpen;
using discovery::v1::HoldRequest;
using discovery::v1::InstanceSpec;
using rpc::Registrar;

constexpr absl::Duration kRetryDelay = absl::Seconds(10);
constexpr size_t kMovesKeptAtOnceMax = 8;

std::string Key(const std::string& id) { return registry::LowerCase(id); }

absl::Status NotHeld(const std::string& id) {
  return rpc::WithReason(
      absl::NotFoundError(absl::StrFormat("this lease holds no instance \"%s\"", rpc::Excerpt(id))),
      "NOT_HELD");
}

absl::Status SessionOver() {
  return rpc::WithReason(absl::AbortedError("this stream no longer owns its lease"), "LEASE_TAKEN");
}

HeldInstance MakeHeld(const Holding& holding) {
  return {MakeDefinition(holding.instance), rpc::FromMessage(holding.instance.health()),
          holding.output};
}

// Whether the lease has room for the instance, which may replace one.
absl::Status CheckLeaseSize(const Lease& lease, const InstanceSpec& instance) {
  const auto known = lease.instances.find(Key(rpc::IdOf(instance)));
  const bool is_new = known == lease.instances.end();
  std::string has;
  if (is_new && lease.instances.size() >= rpc::kInstancesPerLeaseMax)
    has = absl::StrFormat("%d instances", lease.instances.size());
  // What is held has to fit into the message that takes it up again.
  const size_t before = is_new ? 0 : ListedBytes(known->second.instance);
  if (lease.bytes - before + ListedBytes(instance) > rpc::kLeaseOctetsMax)
    has = absl::StrFormat("%d bytes of instance data", lease.bytes);
  if (has.empty()) return absl::OkStatus();
  return rpc::WithReason(absl::ResourceExhaustedError(absl::StrFormat(
                             "this lease already holds %s; the limit is %d instances and %d bytes. "
                             "Open another lease for more",
                             has, rpc::kInstancesPerLeaseMax, rpc::kLeaseOctetsMax)),
                         "LEASE_TOO_LARGE");
}

}  // namespace

void Leases::Restore(const std::map<std::string, std::string>& node_reasons) {
  const size_t before = leases_.size();
  std::set<std::string> restored;
  for (const KeptRegistration& kept : parts_.store.Load(Kept::kLease)) {
    if (leases_.contains(kept.id)) continue;
    std::optional<Lease> stored = DecodeLease(kept.body);
    if (!stored || stored->id != kept.id) {
      PHAROS_LOG(kError, "agent", "Skipping corrupt stored lease \"%s\"", rpc::Excerpt(kept.id));
      continue;
    }
    std::map<std::string, Holding> instances = std::exchange(stored->instances, {});
    Lease& lease = *(leases_[kept.id] = std::make_unique<Lease>(*std::move(stored)));
    for (auto& [key, holding] : instances) {
      const Holding* const shared = holdings_.Best(key);
      const bool is_free = shared != nullptr ? shared->id() == holding.id()
                                             : parts_.state.FindService(holding.id()) == nullptr;
      if (!is_free) continue;
      if (const auto reason = node_reasons.find(holding.id()); reason != node_reasons.end()) {
        holding.node_maintenance = reason->second;
        KeepLater(lease);
      }
      last_arrival_ = std::max(last_arrival_, holding.arrival);
      holdings_.Put(lease, key, std::move(holding));
      restored.insert(key);
    }
    ExpireIn(lease, absl::Milliseconds(lease.ttl_ms));
  }
  if (leases_.size() == before) return;
  PHAROS_LOG(kInfo, "agent", "Waiting for lease holders to reconnect: leases=%d instances=%d",
             leases_.size() - before, restored.size());
  HeldChanges changes;
  for (const std::string& key : restored) {
    const Holding& best = *holdings_.Best(key);
    changes.set.push_back(MakeHeld(best));
    changes.names.insert(best.aliases.begin(), best.aliases.end());
  }
  Apply(std::move(changes), nullptr);
}

const Lease* Leases::Find(const std::string& lease_id) const {
  const auto found = leases_.find(lease_id);
  return found == leases_.end() ? nullptr : found->second.get();
}

Lease* Leases::LeaseOf(Session session) const {
  const auto found = sessions_.find(session);
  return found == sessions_.end() ? nullptr : found->second;
}

Lease& Leases::NewLease() {
  auto lease = std::make_unique<Lease>();
  lease->id = absl::StrFormat("%016x%016x", random_.Next(), random_.Next());
  return *(leases_[lease->id] = std::move(lease));
}

absl::Status Leases::Claim(const InstanceSpec& instance, const Lease* lease,
                           const std::string& host) const {
  const std::string& id = rpc::IdOf(instance);
  if (!holdings_.Has(id) && parts_.state.service_spellings.contains(Key(id)))
    return IdInUse(id, "a configuration file or an API request");
  return holdings_.Claim(instance, lease, host);
}

absl::Status Leases::CheckRoom(size_t more) const {
  if (holdings_.size() + more <= kInstancesMax) return absl::OkStatus();
  return rpc::WithRetry(absl::ResourceExhaustedError(absl::StrFormat(
                            "this agent holds %d instances (limit %d); register with another agent",
                            holdings_.size(), kInstancesMax)),
                        kRetryDelay);
}

absl::Status Leases::CheckOpen(const HoldOpen& request, const std::string& host) const {
  const Lease* const lease = Find(request.lease_id());
  const auto makes_room = [lease](const Lease* owner) {
    return owner == lease || !owner->is_connected();
  };
  size_t more = 0;
  for (const InstanceSpec& instance : request.instances()) {
    RETURN_IF_ERROR(Claim(instance, lease, host));
    if (std::ranges::none_of(holdings_.OwnersOf(Key(rpc::IdOf(instance))), makes_room)) ++more;
  }
  RETURN_IF_ERROR(CheckRoom(more));
  if (lease != nullptr || leases_.size() < kLeasesMax) return absl::OkStatus();
  return rpc::WithRetry(absl::ResourceExhaustedError("this agent has too many leases"),
                        kRetryDelay);
}

// A new container of this host takes the first place, which is 0, unless another has it.
uint64_t Leases::NextArrival(const std::string& service, const rpc::ChosenId& names) {
  if (std::ranges::count(names.aliases, service) == 0) return ++last_arrival_;
  const std::vector<std::string> others = holdings_.KeysOfAlias(service);
  return others.empty() || holdings_.Best(others.front())->arrival != 0 ? 0 : ++last_arrival_;
}

void Leases::TakeOverAddress(Lease& lease, const rpc::ChosenId& names, Holding& holding,
                             HeldChanges& changes) {
  Maintenance& maintenance = parts_.maintenance;
  const auto pass_record = [&](const std::string& from, const std::string& to) {
    if (from == to || maintenance.Find(from) == nullptr) return;
    Maintenance::Record record = *maintenance.Find(from);
    record.service = holding.instance.service();
    record.aliases = names.aliases;
    maintenance.Merge(to, std::move(record));
    if (!holdings_.Has(from)) maintenance.Forget(from);
  };
  const std::string by_address = Key(names.by_address);
  std::vector<std::string> keys = holdings_.KeysOfAlias(by_address);
  keys.push_back(by_address);
  bool has_replaced = false;
  for (const std::string& key : keys) {
    for (Lease* other : holdings_.OwnersOf(key)) {
      const Holding& earlier = other->instances.at(key);
      const bool is_same =
          earlier.has_earlier_id ? Key(earlier.aliases.front()) == by_address : key == by_address;
      // The caller's token was checked only for this service.
      if (!is_same || key == Key(names.id) || (other != &lease && other->is_connected()) ||
          earlier.instance.service() != holding.instance.service()) {
        continue;
      }
      const std::string id = earlier.id();
      holding.arrival = earlier.arrival;
      Unhold(*other, key, changes);
      if (other != &lease) KeepChange(*other);
      if (!holdings_.Has(id)) changes.renamed.emplace_back(id, names.id);
      pass_record(id, names.by_address);
      has_replaced = true;
    }
  }
  if (has_replaced || (maintenance.Find(names.id) == nullptr && !holdings_.Has(by_address)))
    pass_record(names.by_address, names.id);
}

bool Leases::Hold(Lease& lease, InstanceSpec instance, const rpc::FactsByKey& all_facts,
                  const Placements& placements, HeldChanges& changes) {
  const std::string key = Key(rpc::IdOf(instance));
  const rpc::InstanceFacts& facts = all_facts.at(key);
  const bool is_new = !lease.instances.contains(key);
  const uint64_t fingerprint = FingerprintOf(instance);
  const Holding before = is_new ? Holding() : lease.instances.at(key);
  const Holding* const shown = holdings_.Best(key);
  if (instance.health() == discovery::v1::HEALTH_UNSPECIFIED)
    instance.set_health(before.instance.health());
  const bool is_same = !is_new && FingerprintOf(before.instance) == fingerprint;
  const bool has_same_health =
      !is_new && rpc::FromMessage(before.instance.health()) == rpc::FromMessage(instance.health());
  Holding holding = before;
  holding.instance = std::move(instance);
  if (!has_same_health) holding.output.clear();
  if (!is_same) holding.revision = holdings_.NextRevision(key, fingerprint, is_new);
  if (is_new) {
    holding.initial = fingerprint;
    holding.initial_revision = holding.revision;
    holding.arrival =
        shown != nullptr ? shown->arrival : NextArrival(holding.instance.service(), facts.names);
  }
  holding.placement.reset();
  if (const auto placed = placements.find(key); placed != placements.end())
    holding.placement = placed->second;
  holding.aliases = facts.names.aliases;
  holding.has_earlier_id = false;
  if (!is_new && (holding.placement != before.placement || holding.aliases != before.aliases))
    KeepLater(lease);
  // In another spelling it is another one to this agent.
  if (shown != nullptr && shown->id() != holding.id()) changes.removed.push_back(shown->id());
  if (shown == nullptr) changes.names.insert(holding.aliases.begin(), holding.aliases.end());
  if (is_new && !facts.names.by_address.empty())
    TakeOverAddress(lease, facts.names, holding, changes);
  for (Lease* other : holdings_.OwnersOf(key)) {
    if (other == &lease || other->is_connected() || is_same) continue;
    holdings_.Drop(*other, key);
    KeepChange(*other);
  }
  holdings_.Put(lease, key, std::move(holding));
  const bool has_new_maintenance =
      facts.is_first && TakeCarriedMaintenance(lease, key, facts, holdings_, parts_.maintenance);
  if (has_new_maintenance) TellOwners(key, &lease);
  const bool has_changed = !is_same || !has_same_health || has_new_maintenance;
  if (has_changed) changes.set.push_back(MakeHeld(*holdings_.Best(key)));
  return has_changed;
}

void Leases::Unhold(Lease& lease, const std::string& key, HeldChanges& changes) {
  const Holding& holding = lease.instances.at(key);
  const std::string id = holding.id();
  const bool was_best = holdings_.Best(key) == &holding;
  holdings_.Drop(lease, key);
  if (const Holding* const best = holdings_.Best(key); best == nullptr) {
    changes.removed.push_back(id);
  } else if (was_best) {
    changes.set.push_back(MakeHeld(*best));
  }
}

void Leases::Apply(HeldChanges changes, Done done) {
  // Another of the changes has dropped its last lease.
  std::erase_if(changes.set, [this](const auto& held) { return !holdings_.Has(held.service.id); });
  std::vector<std::string> ids;
  ids.reserve(changes.set.size());
  for (const HeldInstance& held : changes.set) ids.push_back(held.service.id);
  for (const std::string& id : changes.removed) parts_.maintenance.Suspend(id);
  parts_.change(std::move(changes));
  for (const std::string& id : ids)
    parts_.maintenance.Resume(id, holdings_.Best(Key(id))->node_maintenance);
  if (done == nullptr) done = [](const absl::StatusOr<uint64_t>&) {};
  parts_.publish(std::move(ids), std::move(done));
}

void Leases::Open(HoldOpen request, const rpc::FactsByKey& facts, const Placements& placements,
                  Registrar::Holder holder, Registrar::OpenDone done) {
  if (const absl::Status allowed = CheckOpen(request, holder.host); !allowed.ok()) {
    if (absl::IsResourceExhausted(allowed)) ++refused_;
    return done(allowed);
  }
  const bool resumed = leases_.contains(request.lease_id());
  Lease& lease = resumed ? *leases_.at(request.lease_id()) : NewLease();
  if (lease.is_connected()) {
    sessions_.erase(lease.session);
    lease.holder.taken(rpc::WithReason(absl::AbortedError("another stream has resumed this lease"),
                                       "LEASE_TAKEN"));
  }
  expiries_.Take(lease.id);
  lease.session = ++last_session_;
  sessions_[lease.session] = &lease;
  lease.holder = std::move(holder);
  const uint32_t ttl_ms = request.ttl_ms() == 0 ? rpc::kLeaseTtlDefaultMs : request.ttl_ms();
  bool has_changed = lease.ttl_ms != ttl_ms || lease.grace_ms != request.grace_ms();
  lease.ttl_ms = ttl_ms;
  lease.grace_ms = request.grace_ms();

  HeldChanges changes;
  for (InstanceSpec& instance : *request.mutable_instances())
    has_changed |= Hold(lease, std::move(instance), facts, placements, changes);
  std::vector<std::string> unnamed;
  for (const auto& [key, holding] : lease.instances) {
    if (!facts.contains(key)) unnamed.push_back(key);
  }
  for (const std::string& key : unnamed) Unhold(lease, key, changes);
  // After a restart of the agent many come back at once, and most of them as they were.
  if (has_changed || !unnamed.empty()) Keep(lease);
  Tell(lease);

  Registrar::Opened opened;
  opened.session = lease.session;
  opened.response.set_lease_id(lease.id);
  opened.response.set_resumed(resumed);
  opened.response.set_ttl_ms(lease.ttl_ms);
  opened.response.set_grace_ms(lease.grace_ms);
  // Libraries name further ports by a new lease's address, so all workers must get the same one.
  opened.response.set_node_address(DefaultAddress(lease, resumed));
  auto answer = [this, opened,
                 done = std::move(done)](const absl::StatusOr<uint64_t>& index) mutable {
    // A resumed lease goes on in a full state, or its running instances would leave DNS.
    if (!index.ok() && !(opened.response.resumed() && cluster::IsStateFull(index.status()))) {
      // The catalog would not have it, so there is nothing to hold.
      if (FindSession(opened.session) != nullptr) Release(opened.session, nullptr);
      return done(index.status());
    }
    opened.response.set_index(index.value_or(parts_.catalog_index()));
    done(opened);
  };
  Apply(std::move(changes), std::move(answer));
}

void Leases::Change(Session session, const HoldRequest& request, const rpc::FactsByKey& facts,
                    const Placements& placements, Done done) {
  Lease* lease = LeaseOf(session);
  if (lease == nullptr) return done(SessionOver());
  switch (request.request_case()) {
    case HoldRequest::kRegister:
      return Register(*lease, request.register_().instance(), facts, placements, std::move(done));
    case HoldRequest::kDeregister:
      return Deregister(*lease, request.deregister().id(), std::move(done));
    case HoldRequest::kHealth:
      return ReportHealth(*lease, request.health(), std::move(done));
    default:
      return done(absl::InvalidArgumentError("expected register, deregister or health"));
  }
}

void Leases::Register(Lease& lease, const InstanceSpec& instance, const rpc::FactsByKey& facts,
                      const Placements& placements, Done done) {
  const std::string id = rpc::IdOf(instance);
  const bool is_new = !lease.instances.contains(Key(id));
  absl::Status allowed = Claim(instance, &lease, lease.holder.host);
  if (is_new) allowed.Update(CheckRoom(1));
  allowed.Update(CheckLeaseSize(lease, instance));
  if (!allowed.ok()) {
    if (absl::IsResourceExhausted(allowed)) ++refused_;
    return done(allowed);
  }
  HeldChanges changes;
  // Also if it is as before: the response says that the catalog has it.
  if (!Hold(lease, instance, facts, placements, changes))
    changes.set.push_back(MakeHeld(*holdings_.Best(Key(id))));
  KeepChange(lease);
  Tell(lease);
  Apply(std::move(changes), [this, id, is_new, session = lease.session,
                             done = std::move(done)](const absl::StatusOr<uint64_t>& index) {
    // Other holders keep the instance, with their descriptions.
    Lease* const holder = LeaseOf(session);
    if (holder != nullptr && !index.ok() && (is_new || absl::IsInvalidArgument(index.status())))
      Deregister(*holder, id, [](const absl::StatusOr<uint64_t>&) {});
    done(index);
  });
}

void Leases::Deregister(Lease& lease, const std::string& id, Done done) {
  if (!lease.instances.contains(Key(id))) return done(NotHeld(id));
  HeldChanges changes;
  Unhold(lease, Key(id), changes);
  KeepChange(lease);
  Tell(lease);
  Apply(std::move(changes), std::move(done));
}

void Leases::ReportHealth(Lease& lease, const discovery::v1::HoldHealth& report, Done done) {
  const std::string key = Key(report.id());
  const auto found = lease.instances.find(key);
  if (found == lease.instances.end()) return done(NotHeld(report.id()));
  Holding changed = found->second;
  changed.output = report.output();
  changed.instance.set_health(report.health());
  const uint64_t revision = holdings_.Best(key)->revision;
  holdings_.Put(lease, key, std::move(changed));
  KeepLater(lease);
  const Holding& best = *holdings_.Best(key);
  if (best.revision != revision) Apply({.set = {MakeHeld(best)}}, nullptr);
  parts_.report_health(MakeHeld(best), std::move(done));
}

void Leases::Release(Session session, Done done) {
  const Lease* const lease = FindSession(session);
  if (lease == nullptr) return done(SessionOver());
  HeldChanges changes;
  Erase(lease->id, changes);
  Apply(std::move(changes), std::move(done));
}

void Leases::Disconnect(Lease& lease) {
  sessions_.erase(std::exchange(lease.session, 0));
  lease.holder = {};
}

void Leases::Lost(Session session) {
  Lease* lease = LeaseOf(session);
  if (lease == nullptr) return;
  Disconnect(*lease);
  if (lease->grace_ms == 0) return Expire({lease->id});
  ExpireIn(*lease, absl::Milliseconds(lease->grace_ms));
}

void Leases::Move(Lease& lease, const std::string& key, const std::string& address,
                  const Placement& placement) {
  Holding holding = lease.instances.at(key);
  const uint64_t before = FingerprintOf(holding.instance);
  holding.instance.set_address(address);
  const uint64_t after = FingerprintOf(holding.instance);
  if (before == after && holding.placement == placement) return;
  holding.placement = placement;
  if (holding.initial == before) holding.initial = after;
  holdings_.Put(lease, key, std::move(holding));
  KeepLater(lease);
  if (before == after) return;
  // All instances of a lease may move at once, and each write has them all.
  if (lease.instances.size() <= kMovesKeptAtOnceMax) KeepChange(lease);
  Tell(lease);
  Apply({.set = {MakeHeld(*holdings_.Best(key))}}, nullptr);
}

void Leases::SetMaintenance(const std::string& id, const std::string& reason) {
  const Holding* held = holdings_.Best(Key(id));
  if (held != nullptr && held->id() != id) held = nullptr;
  parts_.maintenance.Request(id, reason,
                             held == nullptr ? std::vector<std::string>() : held->aliases);
  if (held != nullptr && reason.empty()) SetNodeMaintenance(Key(id), "", holdings_);
  if (id.empty() || parts_.state.FindService(id) != nullptr) parts_.maintenance.Resume(id);
  if (held != nullptr) TellOwners(Key(id), nullptr);
  if (!id.empty()) return;
  for (const auto& [session, lease] : sessions_) Tell(*lease);
}

void Leases::TellOwners(const std::string& key, const Lease* except) {
  for (Lease* lease : holdings_.OwnersOf(key)) {
    if (lease == except) continue;
    Tell(*lease);
    // Only there can Holding::node_maintenance have changed.
    if (lease->holder.place.is_fallback || !lease->is_connected()) KeepChange(*lease);
  }
}

void Leases::Tell(const Lease& lease) const {
  if (lease.holder.on_maintenance == nullptr) return;
  discovery::v1::MaintenanceState state = MakeMaintenanceReport(lease, parts_.maintenance);
  if (lease.holder.place.host && !lease.holder.place.is_fallback)
    state.set_node_address(DefaultAddress(lease, true));
  lease.holder.on_maintenance(std::move(state));
}

std::string Leases::DefaultAddress(const Lease& lease, bool is_tested) const {
  std::set<std::string> addresses;
  for (const auto& [key, held] : lease.instances) {
    if (is_tested && held.placement) addresses.insert(held.instance.address());
  }
  const std::string address =
      addresses.size() == 1 ? *addresses.begin() : lease.holder.place.guess();
  return address.empty() ? parts_.node_address : address;
}

std::vector<std::string> Leases::FindIds(const std::string& name) const {
  if (parts_.state.FindService(name) != nullptr) return {name};
  std::vector<std::string> ids = holdings_.KeysOfAlias(name);
  for (std::string& id : ids) id = holdings_.Best(id)->id();
  return ids;
}

std::optional<std::string> Leases::FindChecked(const std::string& name) const {
  const std::vector<std::string> ids = FindIds(name);
  if (ids.empty()) return std::nullopt;
  const Holding* const held = ids.front() == name ? nullptr : holdings_.Best(Key(ids.front()));
  if (held != nullptr && held->arrival != 0 && Key(name) == Key(held->instance.service()))
    return std::nullopt;
  return ids.front();
}

absl::Status Leases::CheckFree(const std::string& id) const {
  if (std::ranges::none_of(holdings_.OwnersOf(Key(id)), &Lease::is_connected))
    return absl::OkStatus();
  return rpc::WithReason(
      absl::AlreadyExistsError(absl::StrFormat(
          "instance \"%s\" is held by a gRPC client (Hold) and is removed when that client "
          "releases it or exits. Use a different ID for another instance",
          rpc::Excerpt(id))),
      "ID_IN_USE");
}

void Leases::OnTaken(const std::string& id) {
  for (Lease* lease : holdings_.OwnersOf(Key(id))) {
    holdings_.Drop(*lease, Key(id));
    KeepChange(*lease);
    if (!lease->is_connected()) continue;
    const Registrar::Taken taken = lease->holder.taken;
    Disconnect(*lease);
    ExpireIn(*lease, std::max(absl::Milliseconds(lease->grace_ms), kReturnDelay));
    taken(IdInUse(id, "an agent configuration file"));
  }
}

void Leases::Erase(const std::string& lease_id, HeldChanges& changes) {
  const std::unique_ptr<Lease> lease = std::move(leases_.extract(lease_id).mapped());
  while (!lease->instances.empty())
    Unhold(*lease, std::string(lease->instances.begin()->first), changes);
  sessions_.erase(lease->session);
  expiries_.Take(lease->id);
  unkept_.erase(lease->id);
  parts_.store.Remove(Kept::kLease, lease->id);
}

void Leases::Expire(const std::vector<std::string>& lease_ids) {
  HeldChanges changes;
  for (const std::string& id : lease_ids) Erase(id, changes);
  expired_ += lease_ids.size();
  for (const std::string& id : changes.removed) {
    PHAROS_LOG(kInfo, "agent", "Deregistered a service whose lease holder disconnected: service=%s",
               id);
  }
  if (!changes.set.empty() || !changes.removed.empty()) Apply(std::move(changes), nullptr);
}

void Leases::ExpireIn(const Lease& lease, absl::Duration delay) {
  expiries_.Set(lease.id, parts_.clock.Monotonic() + delay);
  SetTimer();
}

void Leases::SetTimer() {
  const MonotonicTime next = std::min(expiries_.next_deadline(), keep_at_);
  if (next >= timer_at_) return;
  timer_at_ = next;
  parts_.set_timer(absl::Ceil(next - parts_.clock.Monotonic(), absl::Milliseconds(1)));
}

void Leases::OnTimer() {
  const MonotonicTime now = parts_.clock.Monotonic();
  timer_at_ = MonotonicTime::InfiniteFuture();
  std::vector<std::string> due;
  for (auto& [id, nothing] : expiries_.TakeDue(now)) due.push_back(std::move(id));
  Expire(due);
  if (keep_at_ <= now) Flush();
  SetTimer();
}

void Leases::Keep(Lease& lease) {
  if (const std::optional<std::string> body = EncodeLease(lease)) {
    parts_.store.Put(Kept::kLease, lease.id, *body);
  } else {
    PHAROS_LOG(kError, "agent", "Cannot encode lease \"%s\", so it will not survive a restart",
               rpc::Excerpt(lease.id));
  }
  unkept_.erase(lease.id);
}

// A large lease is written anew for each change, so several share one.
void Leases::KeepChange(Lease& lease) {
  if (lease.bytes > kKeptAtOnceBytesMax) return KeepLater(lease);
  Keep(lease);
}

void Leases::KeepLater(Lease& lease) {
  unkept_.insert(lease.id);
  keep_at_ = std::min(keep_at_, parts_.clock.Monotonic() + kKeepDelay);
  SetTimer();
}

void Leases::Flush() {
  keep_at_ = MonotonicTime::InfiniteFuture();
  for (const std::string& id : std::exchange(unkept_, {})) Keep(*leases_.at(id));
}

LeaseCounts Leases::counts() const {
  return {.leases = leases_.size(),
          .orphans = leases_.size() - sessions_.size(),
          .instances = holdings_.instance_count(),
          .expired = expired_,
          .refused = refused_};
}

}  // namespace pharos::agent
