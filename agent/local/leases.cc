#include "agent/local/leases.h"

#include <google/protobuf/util/json_util.h>
#include <uv.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_format.h"
#include "base/log.h"
#include "base/text.h"
#include "cluster/raft/state_full.h"
#include "http/json/service_body.h"
#include "registry/records.h"
#include "rpc/errors.h"
#include "rpc/instances.h"
#include "rpc/validate.h"

namespace pharos::agent {
namespace {

using discovery::v1::HoldOpen;
using discovery::v1::HoldRequest;
using discovery::v1::InstanceSpec;
using rpc::Registrar;

constexpr absl::Duration kRetryDelay = absl::Seconds(10);
// Around an instance in a message: its field's number and its length.
constexpr size_t kFieldOctets = 6;
constexpr size_t kMovesKeptAtOnceMax = 8;

// In a stored lease, beside the fields of HoldOpen: the health outputs, by ID in lower case.
constexpr char kOutputsKey[] = "outputs";
// Likewise, the other fields of Holding, for instances that have changed.
constexpr char kRevisionsKey[] = "revisions", kInitialsKey[] = "initials",
               kInitialRevisionsKey[] = "initial_revisions";
constexpr char kPlacementsKey[] = "placements";

size_t OctetsOf(const InstanceSpec& instance) { return instance.ByteSizeLong() + kFieldOctets; }

std::string Key(const std::string& id) { return registry::LowerCase(id); }

absl::Status NotHeld(const std::string& id) {
  return rpc::WithReason(
      absl::NotFoundError(absl::StrFormat("this lease holds no instance \"%s\"", rpc::Excerpt(id))),
      "NOT_HELD");
}

absl::Status InUse(const std::string& id, std::string_view by) {
  return rpc::WithReason(
      absl::AlreadyExistsError(absl::StrFormat(
          "instance \"%s\" is registered by %s; choose another ID", rpc::Excerpt(id), by)),
      "ID_IN_USE");
}

absl::Status SessionOver() {
  return rpc::WithReason(absl::AbortedError("this stream no longer owns its lease"), "LEASE_TAKEN");
}

// Without regard to health, which unspecified leaves as it is.
uint64_t FingerprintOf(const InstanceSpec& instance) {
  return StableHash(http::ServiceDefinitionJson(MakeDefinition(instance)));
}

bool HaveSameEndpoint(const InstanceSpec& a, const InstanceSpec& b) {
  return a.service() == b.service() && a.address() == b.address() && a.port() == b.port();
}

registry::Health HealthOf(const InstanceSpec& instance) {
  return rpc::FromMessage(instance.health());
}

LocalAgent::Held MakeHeld(const InstanceSpec& instance, std::string output) {
  return {.service = MakeDefinition(instance),
          .health = HealthOf(instance),
          .output = std::move(output),
          .maintenance = std::nullopt};
}

template <typename T>
T StoredValue(const nlohmann::json& lease, const char* table, const std::string& key, T otherwise) {
  if (!lease.contains(table) || !lease[table].contains(key)) return otherwise;
  const nlohmann::json& value = lease[table][key];
  return value.type() == nlohmann::json(otherwise).type() ? value.get<T>() : otherwise;
}

}  // namespace

ServiceDefinition MakeDefinition(const InstanceSpec& instance) {
  ServiceDefinition service;
  service.id = rpc::IdOf(instance);
  service.name = instance.service();
  service.tags.assign(instance.tags().begin(), instance.tags().end());
  service.address = instance.address();
  service.port = static_cast<int>(instance.port());
  service.meta.assign(instance.meta().begin(), instance.meta().end());
  std::sort(service.meta.begin(), service.meta.end());
  if (instance.has_weights()) {
    service.weight_passing = static_cast<int>(instance.weights().passing());
    service.weight_warning = static_cast<int>(instance.weights().warning());
  }
  service.locality = {instance.locality().region(), instance.locality().zone()};
  return service;
}

Leases::Leases(LocalAgent& agent, Store& store, Loop& loop, uint64_t seed)
    : agent_(agent),
      store_(store),
      random_(seed),
      expiries_(loop.uv(), [this](const auto& due) { Expire(due); }),
      keep_timer_(loop.uv()) {}

void Leases::Restore() {
  const size_t before = leases_.size();
  std::set<std::string> restored;
  for (const KeptRegistration& kept : store_.Load(Kept::kLease)) {
    if (leases_.contains(kept.id)) continue;
    HoldRequest request;
    HoldOpen& open = *request.mutable_open();
    google::protobuf::util::JsonParseOptions options;
    options.ignore_unknown_fields = true;
    const bool good = google::protobuf::util::JsonStringToMessage(kept.body, &open, options).ok() &&
                      open.lease_id() == kept.id && rpc::Validate(request).ok();
    if (!good) {
      PHAROS_LOG(kError, "agent", "Skipping corrupt stored lease \"%s\"", rpc::Excerpt(kept.id));
      continue;
    }
    const nlohmann::json body = nlohmann::json::parse(kept.body, nullptr, false);
    Lease& lease = *(leases_[kept.id] = std::make_unique<Lease>());
    lease.id = kept.id;
    lease.ttl_ms = open.ttl_ms();
    lease.grace_ms = open.grace_ms();
    lease.lacks_placements = !body.contains(kPlacementsKey);
    for (const InstanceSpec& instance : open.instances()) {
      const std::string key = Key(rpc::IdOf(instance));
      const Holding* const shared = Best(key);
      const bool free = shared != nullptr
                            ? rpc::IdOf(shared->instance) == rpc::IdOf(instance)
                            : agent_.state().FindService(rpc::IdOf(instance)) == nullptr;
      if (!free) continue;
      Put(lease, key,
          {instance, StoredValue(body, kOutputsKey, key, std::string()),
           StoredValue(body, kRevisionsKey, key, uint64_t{0}),
           StoredValue(body, kInitialsKey, key, FingerprintOf(instance)),
           StoredValue(body, kInitialRevisionsKey, key, uint64_t{0}),
           ParsePlacement(StoredValue(body, kPlacementsKey, key, nlohmann::json::object()))});
      restored.insert(key);
    }
    expiries_.Set(lease.id, absl::Milliseconds(lease.ttl_ms));
  }
  if (leases_.size() == before) return;
  PHAROS_LOG(kInfo, "agent", "Waiting for lease holders to reconnect: leases=%d instances=%d",
             leases_.size() - before, restored.size());
  Changes changes;
  for (const std::string& key : restored) {
    const Holding& best = *Best(key);
    changes.set.push_back(MakeHeld(best.instance, best.output));
  }
  Apply(std::move(changes), nullptr);
}

const Leases::Lease* Leases::Find(const std::string& lease_id) const {
  const auto found = leases_.find(lease_id);
  return found == leases_.end() ? nullptr : found->second.get();
}

Leases::Lease* Leases::FindSession(Registrar::Session session) {
  const auto found = sessions_.find(session);
  return found == sessions_.end() ? nullptr : found->second;
}

Leases::Lease& Leases::NewLease() {
  auto lease = std::make_unique<Lease>();
  lease->id = absl::StrFormat("%016x%016x", random_.Next(), random_.Next());
  return *(leases_[lease->id] = std::move(lease));
}

std::vector<Leases::Lease*> Leases::OwnersOf(const std::string& key) const {
  const auto found = owners_.find(key);
  return found == owners_.end() ? std::vector<Lease*>() : found->second;
}

const Leases::Holding* Leases::Best(const std::string& key) const {
  const auto found = owners_.find(key);
  if (found == owners_.end()) return nullptr;
  const Holding* best = nullptr;
  for (const Lease* lease : found->second) {
    const Holding& holding = lease->instances.at(key);
    if (best == nullptr || HealthOf(holding.instance) < HealthOf(best->instance)) best = &holding;
    if (HealthOf(best->instance) == registry::Health::kPassing) break;
  }
  return best;
}

absl::Status Leases::CheckRoom(size_t more) const {
  if (holdings_ + more <= kInstancesMax) return absl::OkStatus();
  return rpc::WithRetry(absl::ResourceExhaustedError(absl::StrFormat(
                            "this agent holds %d instances (limit %d); register with another agent",
                            holdings_, kInstancesMax)),
                        kRetryDelay);
}

absl::Status Leases::CheckSize(const Lease& lease, const InstanceSpec& instance,
                               const InstanceSpec* known) const {
  std::string has;
  if (known == nullptr && lease.instances.size() >= rpc::kInstancesPerLeaseMax) {
    has = absl::StrFormat("%d instances", lease.instances.size());
  }
  // What is held has to fit into the message that takes it up again.
  const size_t before = known == nullptr ? 0 : OctetsOf(*known);
  if (lease.octets - before + OctetsOf(instance) > rpc::kLeaseOctetsMax) {
    has = absl::StrFormat("%d bytes of instance data", lease.octets);
  }
  if (has.empty()) return absl::OkStatus();
  return rpc::WithReason(absl::ResourceExhaustedError(absl::StrFormat(
                             "this lease already holds %s; the limit is %d instances and %d bytes. "
                             "Open another lease for more",
                             has, rpc::kInstancesPerLeaseMax, rpc::kLeaseOctetsMax)),
                         "LEASE_TOO_LARGE");
}

void Leases::CountAlias(const std::string& key, const Holding& holding, int change) {
  if (!holding.has_default_id()) return;
  const std::string alias =
      Key(rpc::IdAtAddress(holding.instance.service(), holding.placement->own));
  std::map<std::string, int>& counts = aliases_[alias];
  counts[key] += change;
  if (counts[key] == 0) counts.erase(key);
  if (counts.empty()) aliases_.erase(alias);
}

void Leases::Drop(Lease& lease, const std::string& key) {
  const auto dropped = lease.instances.extract(key);
  if (dropped.empty()) return;
  lease.octets -= OctetsOf(dropped.mapped().instance);
  lease.maintenance.Remove(dropped.mapped().instance, dropped.mapped().has_default_id());
  CountAlias(dropped.key(), dropped.mapped(), -1);
  --holdings_;
  const auto owners = owners_.find(dropped.key());
  std::erase(owners->second, &lease);
  if (owners->second.empty()) owners_.erase(owners);
}

void Leases::Put(Lease& lease, const std::string& key, Holding holding) {
  lease.octets += OctetsOf(holding.instance);
  CountAlias(key, holding, 1);
  const auto [at, is_new] = lease.instances.try_emplace(key);
  std::vector<Lease*>& owners = owners_[key];
  if (is_new) {
    ++holdings_;
  } else {
    lease.octets -= OctetsOf(at->second.instance);
    CountAlias(key, at->second, -1);
    std::erase(owners, &lease);
  }
  const auto precedes = [&, is_last = is_new](const Lease* other) {
    const uint64_t revision = other->instances.at(key).revision;
    return revision > holding.revision || (is_last && revision == holding.revision);
  };
  owners.insert(std::ranges::partition_point(owners, precedes), &lease);
  at->second = std::move(holding);
}

absl::Status Leases::Claim(const InstanceSpec& instance, const Lease* lease,
                           const std::string& host) const {
  const std::string& id = rpc::IdOf(instance);
  const Holding* const held = Best(Key(id));
  if (held == nullptr) {
    if (!agent_.state().service_spellings.contains(Key(id))) return absl::OkStatus();
    return InUse(id, "a configuration file or an API request");
  }
  const std::string key = Key(id);
  const uint64_t fingerprint = FingerprintOf(instance);
  bool is_shared = false, is_same_instance = lease != nullptr && lease->instances.contains(key);
  for (const Lease* other : owners_.at(key)) {
    // Whose holder is away has no say: a restarted process takes its place.
    if (other == lease || other->session == 0) continue;
    // Without an address, or with a container's, programs on two hosts only seem to describe the
    // same instance.
    const std::optional<Placement>& placement = other->instances.at(key).placement;
    const bool is_containers = placement && placement->state != Placement::State::kExplicit &&
                               placement->own == instance.address() && other->holder.host.empty();
    if ((instance.address().empty() || is_containers) && other->holder.host != host) {
      return InUse(id, "a lease holder on another host");
    }
    is_shared = true;
    if (is_same_instance) continue;
    const Holding& holding = other->instances.at(key);
    is_same_instance =
        HaveSameEndpoint(holding.instance, instance) || holding.initial == fingerprint;
  }
  if (!is_shared || (is_same_instance && rpc::IdOf(held->instance) == id)) return absl::OkStatus();
  return InUse(id, "another lease holder, which gives its name, address or port differently");
}

absl::Status Leases::CheckNotReserved(const InstanceSpec& instance) const {
  const std::string& id = rpc::IdOf(instance);
  for (const Lease* other : OwnersOf(Key(id))) {
    const Holding& held = other->instances.at(Key(id));
    if (other->session == 0 && held.has_default_id() && held.placement->own == instance.address())
      return InUse(id, "a container that has yet to reconnect");
  }
  const Maintenance::Subject* const drained = agent_.maintenance().SubjectOf(id);
  if (drained == nullptr || !drained->has_default_id || drained->MayBeOn(instance.address()) ||
      !drained->containers.contains(instance.address()))
    return absl::OkStatus();
  return InUse(id, "a container in maintenance mode");
}

uint64_t Leases::NextRevision(const std::string& key, uint64_t fingerprint,
                              bool is_new_holder) const {
  const std::vector<Lease*> owners = OwnersOf(key);
  if (owners.empty()) return 0;
  const Holding& newest = owners.front()->instances.at(key);
  if (FingerprintOf(newest.instance) == fingerprint) return newest.revision;
  // A worker that restarts must not undo what has been changed since the others started.
  for (const Lease* other : owners) {
    const Holding& holding = other->instances.at(key);
    if (is_new_holder && holding.initial == fingerprint) return holding.initial_revision;
  }
  return newest.revision + 1;
}

bool Leases::Hold(Lease& lease, InstanceSpec instance, const Placements& placements,
                  Changes& changes) {
  const std::string key = Key(rpc::IdOf(instance));
  const auto known = lease.instances.find(key);
  const bool is_new = known == lease.instances.end();
  const uint64_t fingerprint = FingerprintOf(instance);
  Holding holding;
  holding.initial = is_new ? fingerprint : known->second.initial;
  if (const auto placed = placements.find(key); placed != placements.end())
    holding.placement = placed->second;
  if (!is_new && holding.placement != known->second.placement) KeepLater(lease);
  if (is_new && holding.has_default_id()) KeepMaintenanceApart(instance, *holding.placement);
  bool is_same = false, has_same_health = false;
  if (!is_new) {
    const Holding& before = known->second;
    if (instance.health() == discovery::v1::HEALTH_UNSPECIFIED) {
      instance.set_health(before.instance.health());
    }
    is_same = FingerprintOf(before.instance) == fingerprint;
    has_same_health = HealthOf(before.instance) == HealthOf(instance);
    if (has_same_health) holding.output = before.output;
  }
  holding.revision = is_same ? known->second.revision : NextRevision(key, fingerprint, is_new);
  holding.initial_revision = is_new ? holding.revision : known->second.initial_revision;
  // In another spelling it is another one to this agent.
  if (const Holding* const held = Best(key);
      held != nullptr && rpc::IdOf(held->instance) != rpc::IdOf(instance)) {
    changes.removed.push_back(rpc::IdOf(held->instance));
  }
  bool is_shared = false;
  for (Lease* other : OwnersOf(key)) {
    if (other == &lease) continue;
    if (other->session != 0) {
      is_shared = true;
    } else if (!is_same) {
      Drop(*other, key);
      KeepChange(*other);
    }
  }
  std::optional<std::string> maintenance =
      lease.maintenance.Take(instance, holding.has_default_id());
  // A host's containers share one default ID at a fallback agent. What it remembers may be about a
  // neighbor, or have ended meanwhile.
  if (is_new && lease.maintenance.HasArrivedWithout(instance)) maintenance = "";
  // The holders that are here already would know if it had ended.
  if (is_shared && maintenance == "") maintenance.reset();
  holding.instance = std::move(instance);
  Put(lease, key, std::move(holding));
  const bool has_changed = !is_same || !has_same_health;
  if (has_changed || maintenance) {
    const Holding& best = *Best(key);
    changes.set.push_back(MakeHeld(best.instance, best.output));
    changes.set.back().maintenance = std::move(maintenance);
  }
  return has_changed;
}

void Leases::Unhold(Lease& lease, const std::string& key, Changes& changes) {
  const Holding& holding = lease.instances.at(key);
  const std::string id = rpc::IdOf(holding.instance);
  const bool was_best = Best(key) == &holding;
  Drop(lease, key);
  if (const Holding* const best = Best(key); best == nullptr) {
    changes.removed.push_back(id);
  } else if (was_best) {
    changes.set.push_back(MakeHeld(best->instance, best->output));
  }
}

void Leases::Apply(Changes changes, Registrar::Done done) {
  // Another of the changes has dropped its last lease.
  std::erase_if(changes.set, [this](const auto& held) { return !Holds(held.service.id); });
  if (done == nullptr) done = [](const absl::StatusOr<uint64_t>&) {};
  agent_.ChangeHeld(std::move(changes.set), changes.removed, std::move(done));
}

void Leases::Open(HoldOpen request, Registrar::Holder holder, Registrar::OpenDone done,
                  const Placements& placements) {
  const auto found = leases_.find(request.lease_id());
  Lease* lease = found == leases_.end() ? nullptr : found->second.get();
  const bool resumed = lease != nullptr;
  absl::Status claimed = absl::OkStatus();
  size_t more = 0;
  for (const InstanceSpec& instance : request.instances()) {
    claimed.Update(Claim(instance, lease, holder.host));
    if (request.fallback()) claimed.Update(CheckNotReserved(instance));
    const std::vector<Lease*> owners = OwnersOf(Key(rpc::IdOf(instance)));
    const auto makes_room = [lease](const Lease* owner) {
      return owner == lease || owner->session == 0;
    };
    if (std::ranges::none_of(owners, makes_room)) ++more;
  }
  if (claimed.ok()) claimed = CheckRoom(more);
  if (claimed.ok() && !resumed && leases_.size() >= kLeasesMax) {
    claimed =
        rpc::WithRetry(absl::ResourceExhaustedError("this agent has too many leases"), kRetryDelay);
  }
  if (!claimed.ok()) {
    if (absl::IsResourceExhausted(claimed)) ++refused_;
    return done(claimed);
  }

  if (!resumed) lease = &NewLease();
  if (lease->session != 0) {
    sessions_.erase(lease->session);
    lease->holder.taken(rpc::WithReason(absl::AbortedError("another stream has resumed this lease"),
                                        "LEASE_TAKEN"));
  }
  expiries_.Take(lease->id);
  lease->session = ++last_session_;
  sessions_[lease->session] = lease;
  lease->holder = std::move(holder);
  lease->maintenance = CarriedMaintenance(request, resumed);
  const uint32_t ttl_ms = request.ttl_ms() == 0 ? rpc::kLeaseTtlDefaultMs : request.ttl_ms();
  bool has_changed = lease->ttl_ms != ttl_ms || lease->grace_ms != request.grace_ms();
  if (std::exchange(lease->lacks_placements, false) && !lease->holder.place.host.empty())
    KeepLater(*lease);
  lease->ttl_ms = ttl_ms;
  lease->grace_ms = request.grace_ms();

  Changes changes;
  std::set<std::string> unnamed;
  for (const auto& [key, holding] : lease->instances) unnamed.insert(key);
  for (InstanceSpec& instance : *request.mutable_instances()) {
    unnamed.erase(Key(rpc::IdOf(instance)));
    has_changed |= Hold(*lease, std::move(instance), placements, changes);
  }
  for (const std::string& key : unnamed) Unhold(*lease, key, changes);
  // After a restart of the agent many come back at once, and most of them as they were.
  if (has_changed || !unnamed.empty()) Keep(*lease);

  Registrar::Opened opened;
  opened.session = lease->session;
  opened.response.set_lease_id(lease->id);
  opened.response.set_resumed(resumed);
  opened.response.set_ttl_ms(lease->ttl_ms);
  opened.response.set_grace_ms(lease->grace_ms);
  // Libraries make IDs from a new lease's address, so all workers must get the same one.
  const std::string address = DefaultAddress(*lease);
  opened.response.set_node_address(resumed ? address : HostAddress(*lease));
  auto answer = [this, opened,
                 done = std::move(done)](const absl::StatusOr<uint64_t>& index) mutable {
    // A resumed lease goes on in a full state, or its running instances would leave DNS.
    if (!index.ok() && !(opened.response.resumed() && cluster::IsStateFull(index.status()))) {
      // The catalog would not have it, so there is nothing to hold.
      if (const Lease* refused = FindSession(opened.session)) {
        Changes undone;
        Erase(refused->id, undone);
        Apply(std::move(undone), nullptr);
      }
      return done(index.status());
    }
    opened.response.set_index(index.value_or(agent_.catalog_index()));
    done(opened);
  };
  Apply(std::move(changes), std::move(answer));
  for (const auto& [key, placement] : placements) {
    if (const Holding* const held = Best(key)) UpdateSubject(rpc::IdOf(held->instance));
  }
  if (Lease* const open = FindSession(opened.session)) {
    // A container always gets a report, which tells a fallback agent that it was not drained.
    ReportMaintenance(
        *open, request.maintenance().instances_size() > 0 || open->holder.place.is_container);
  }
}

void Leases::Change(Registrar::Session session, const HoldRequest& request, Registrar::Done done,
                    const Placements& placements) {
  Lease* lease = FindSession(session);
  if (lease == nullptr) return done(SessionOver());
  switch (request.request_case()) {
    case HoldRequest::kRegister:
      return Register(*lease, request.register_().instance(), placements, std::move(done));
    case HoldRequest::kDeregister:
      return Deregister(*lease, request.deregister().id(), std::move(done));
    case HoldRequest::kHealth:
      return Report(*lease, request.health(), std::move(done));
    default:
      return done(absl::InvalidArgumentError("expected register, deregister or health"));
  }
}

void Leases::Register(Lease& lease, InstanceSpec instance, const Placements& placements,
                      Registrar::Done done) {
  const std::string id = rpc::IdOf(instance);
  const std::string key = Key(id);
  const auto known = lease.instances.find(key);
  absl::Status claimed = Claim(instance, &lease, lease.holder.host);
  if (lease.maintenance.is_fallback()) claimed.Update(CheckNotReserved(instance));
  const bool is_new = known == lease.instances.end();
  if (claimed.ok() && is_new) claimed = CheckRoom(1);
  if (claimed.ok())
    claimed = CheckSize(lease, instance, is_new ? nullptr : &known->second.instance);
  if (!claimed.ok()) {
    if (absl::IsResourceExhausted(claimed)) ++refused_;
    return done(claimed);
  }
  Changes changes;
  const std::string address = DefaultAddress(lease);
  Hold(lease, std::move(instance), placements, changes);
  if (lease.holder.on_maintenance != nullptr && DefaultAddress(lease) != address)
    SendMaintenance(lease);
  // Also if it is as before: the response says that the catalog has it.
  if (changes.set.empty()) changes.set.push_back(MakeHeld(Best(key)->instance, Best(key)->output));
  KeepChange(lease);
  Apply(std::move(changes), [this, id, is_new, session = lease.session,
                             done = std::move(done)](const absl::StatusOr<uint64_t>& index) {
    // Other holders keep the instance, with their descriptions.
    Lease* const holder = FindSession(session);
    if (holder != nullptr && !index.ok() && (is_new || absl::IsInvalidArgument(index.status())))
      Deregister(*holder, id, [](const absl::StatusOr<uint64_t>&) {});
    done(index);
  });
}

void Leases::Deregister(Lease& lease, const std::string& id, Registrar::Done done) {
  if (!lease.instances.contains(Key(id))) return done(NotHeld(id));
  Changes changes;
  Unhold(lease, Key(id), changes);
  KeepChange(lease);
  Apply(std::move(changes), std::move(done));
}

void Leases::Report(Lease& lease, const discovery::v1::HoldHealth& report, Registrar::Done done) {
  const std::string key = Key(report.id());
  const auto found = lease.instances.find(key);
  if (found == lease.instances.end()) return done(NotHeld(report.id()));
  Holding changed = found->second;
  changed.output = agent_.LimitHeldOutput(report.output());
  changed.instance.set_health(report.health());
  const uint64_t revision = Best(key)->revision;
  Put(lease, key, std::move(changed));
  KeepLater(lease);
  const Holding& best = *Best(key);
  if (best.revision != revision)
    Apply({.set = {MakeHeld(best.instance, best.output)}, .removed = {}}, nullptr);
  agent_.ReportHeld(MakeHeld(best.instance, best.output), std::move(done));
}

void Leases::Release(Registrar::Session session, Registrar::Done done) {
  Lease* lease = FindSession(session);
  if (lease == nullptr) return done(SessionOver());
  Changes changes;
  Erase(lease->id, changes);
  Apply(std::move(changes), std::move(done));
}

void Leases::Disconnect(Lease& lease) {
  sessions_.erase(std::exchange(lease.session, 0));
  lease.holder = {};
}

void Leases::Lost(Registrar::Session session) {
  Lease* lease = FindSession(session);
  if (lease == nullptr) return;
  Disconnect(*lease);
  if (lease->grace_ms == 0) return Expire({{lease->id, {}}});
  expiries_.Set(lease->id, absl::Milliseconds(lease->grace_ms));
}

void Leases::Move(const std::string& lease_id, const std::string& key, const InstanceSpec& instance,
                  const Placement& placement) {
  Lease& lease = *leases_.at(lease_id);
  Holding holding = lease.instances.at(key);
  const std::string old_id = rpc::IdOf(holding.instance), new_key = Key(rpc::IdOf(instance));
  const uint64_t before = FingerprintOf(holding.instance), after = FingerprintOf(instance);
  if (holding.initial == before) holding.initial = after;
  holding.instance = instance;
  holding.placement = placement;
  Changes changes;
  std::optional<std::string> maintenance;
  if (new_key != key) {
    const Maintenance::Subject* const drained = agent_.maintenance().SubjectOf(old_id);
    if (drained != nullptr && drained->Includes(placement))
      maintenance = agent_.maintenance().ReasonOf(old_id);
    Unhold(lease, key, changes);
    if (lease.session != 0) agent_.NoteToken(rpc::IdOf(instance), lease.holder.token);
  }
  Put(lease, new_key, std::move(holding));
  KeepLater(lease);
  UpdateSubject(old_id);
  if (before == after) return;
  changes.set.push_back(MakeHeld(Best(new_key)->instance, Best(new_key)->output));
  changes.set.back().maintenance = std::move(maintenance);
  // All instances of a lease may move at once, and each write has them all.
  if (lease.instances.size() <= kMovesKeptAtOnceMax) KeepChange(lease);
  Apply(std::move(changes), nullptr);
  if (lease.holder.on_maintenance != nullptr) SendMaintenance(lease);
}

std::vector<std::string> Leases::KeysOfAlias(const std::string& alias) const {
  std::vector<std::string> keys;
  if (const auto found = aliases_.find(Key(alias)); found != aliases_.end()) {
    for (const auto& [key, count] : found->second) keys.push_back(key);
  }
  return keys;
}

absl::StatusOr<std::string> Leases::ResolveId(const std::string& id) const {
  const size_t at = id.rfind('@');
  if (id.empty() || agent_.state().FindService(id) != nullptr) return id;
  for (const auto& [drained, subject] : agent_.maintenance().DefaultIdsOf(id.substr(0, at))) {
    if (subject.former_id == id && !subject.is_drained_again && Holds(drained)) return drained;
  }
  if (at == std::string::npos) return id;
  const std::string container = id.substr(at + 1);
  std::vector<std::string> ids;
  bool is_shared = false;
  for (const std::string& key : KeysOfAlias(id)) {
    ids.push_back(rpc::IdOf(Best(key)->instance));
    for (const Lease* lease : OwnersOf(key)) {
      const std::optional<Placement>& placement = lease->instances.at(key).placement;
      is_shared |= lease->session != 0 && (!placement || placement->own != container);
    }
  }
  // The maintenance of a stopped container can be ended too.
  if (ids.empty() && !agent_.maintenance().ReasonOf(id)) {
    for (const auto& [drained, subject] : agent_.maintenance().DefaultIdsOf(id.substr(0, at))) {
      if (subject.containers.contains(container) && !Holds(drained)) ids.push_back(drained);
    }
  }
  if (ids.size() <= 1 && !is_shared) return ids.empty() ? id : ids.front();
  return absl::InvalidArgumentError(absl::StrFormat(
      "service ID \"%s\" is ambiguous: it matches %s; expected an ID from /v1/agent/services",
      rpc::Excerpt(id),
      ids.size() > 1 ? "several instances" : "an instance that other containers share"));
}

std::string Leases::ExplainAddress(const std::string& id) const {
  const Holding* const held = Best(Key(id));
  if (held == nullptr) return "";
  const std::string& address = held->instance.address();
  std::string why = "which the program has set";
  if (held->placement && held->placement->state != Placement::State::kExplicit) {
    why = ExplainPlacement(*held->placement, address, held->instance.port());
  } else if (address.empty()) {
    why = "the node's address";
  } else if (const Lease& lease = *OwnersOf(Key(id)).front(); lease.session == 0) {
    why = "as before its program disconnected";
  } else if (!held->placement && address == lease.holder.place.host) {
    why = "the program's own address";
  }
  return absl::StrFormat("\"%s\" has %s, %s", id,
                         address.empty() ? agent_.node().address() : address, why);
}

std::string Leases::DefaultAddress(const Lease& lease) const {
  const rpc::HolderPlace& place = lease.holder.place;
  bool has_own = false, has_host = false;
  for (const auto& [key, held] : lease.instances) {
    if (!held.placement || held.placement->state == Placement::State::kExplicit) continue;
    const bool is_own = held.instance.address() == place.own;
    has_own |= is_own;
    has_host |= !is_own;
  }
  return has_own && !has_host ? place.own : HostAddress(lease);
}

std::string Leases::HostAddress(const Lease& lease) const {
  return lease.holder.place.host.empty() ? agent_.node().address() : lease.holder.place.host;
}

std::vector<std::string> Leases::HeldBy(const std::string& lease_id) const {
  std::vector<std::string> ids;
  const Lease* const lease = Find(lease_id);
  if (lease == nullptr) return ids;
  for (const auto& [key, held] : lease->instances) ids.push_back(rpc::IdOf(held.instance));
  return ids;
}

bool Leases::Holds(const std::string& id) const { return owners_.contains(Key(id)); }

absl::Status Leases::CheckFree(const std::string& id) const {
  const auto is_away = [](const Lease* lease) { return lease->session == 0; };
  if (std::ranges::all_of(OwnersOf(Key(id)), is_away)) return absl::OkStatus();
  return rpc::WithReason(
      absl::AlreadyExistsError(absl::StrFormat(
          "instance \"%s\" is held by a gRPC client (Hold) and is removed when that client "
          "releases it or exits. Use a different ID for another instance",
          rpc::Excerpt(id))),
      "ID_IN_USE");
}

void Leases::OnTaken(const std::string& id) {
  for (Lease* lease : OwnersOf(Key(id))) {
    Drop(*lease, Key(id));
    KeepChange(*lease);
    if (lease->session == 0) continue;
    const Registrar::Taken taken = lease->holder.taken;
    Disconnect(*lease);
    expiries_.Set(lease->id, std::max(absl::Milliseconds(lease->grace_ms), kReturnDelay));
    taken(InUse(id, "an agent configuration file"));
  }
}

void Leases::OnMaintenance(const std::vector<std::string>& ids) {
  absl::flat_hash_set<Lease*> changed;
  for (const std::string& id : ids) {
    if (id.empty()) {
      for (const auto& [session, lease] : sessions_) ReportMaintenance(*lease, false);
    }
    UpdateSubject(id);
    const std::string key = Key(id);
    for (Lease* lease : OwnersOf(key)) {
      if (lease->holder.on_maintenance != nullptr &&
          RecordMaintenance(*lease, lease->instances.at(key))) {
        changed.insert(lease);
      }
    }
  }
  for (Lease* lease : changed) SendMaintenance(*lease);
}

void Leases::ReportMaintenance(Lease& lease, bool always) {
  if (lease.holder.on_maintenance == nullptr) return;
  bool has_changed = false;
  for (const auto& [key, held] : lease.instances) has_changed |= RecordMaintenance(lease, held);
  if (has_changed || always) SendMaintenance(lease);
}

bool Leases::RecordMaintenance(Lease& lease, const Holding& held) {
  return lease.maintenance.Update(held.instance, held.has_default_id(), agent_.state());
}

void Leases::SendMaintenance(const Lease& lease) const {
  discovery::v1::MaintenanceState state = lease.maintenance.ToMessage(lease.id);
  if (lease.holder.place.is_container) state.set_node_address(DefaultAddress(lease));
  lease.holder.on_maintenance(std::move(state));
}

void Leases::UpdateSubject(const std::string& id) {
  Maintenance& maintenance = agent_.maintenance();
  if (!Holds(id) || !maintenance.ReasonOf(id)) return;
  const Maintenance::Subject* const before = maintenance.SubjectOf(id);
  Maintenance::Subject subject;
  bool knows_containers = true;
  std::set<std::optional<std::string>> hosts;
  for (const Lease* lease : OwnersOf(Key(id))) {
    const Holding& held = lease->instances.at(Key(id));
    const std::string container = held.placement ? held.placement->own : "";
    // A container that arrived later may still turn out to be another instance.
    if (before != nullptr && held.placement && !before->Includes(*held.placement) &&
        !held.placement->is_final())
      continue;
    knows_containers &= held.placement || lease->session != 0;
    if (subject.containers.empty())
      subject = {held.instance.address(), held.instance.port(), held.has_default_id(), {}};
    subject.containers.insert(container);
    hosts.insert(held.placement ? std::optional(held.placement->host) : std::nullopt);
  }
  if (subject.containers.empty()) return;
  if (!knows_containers) subject.containers.clear();
  if (hosts.size() == 1) subject.host = *hosts.begin();
  if (before != nullptr && before->former_id != id) {
    subject.former_id = before->former_id;
    subject.is_drained_again = before->is_drained_again;
  }
  const std::string& service = Best(Key(id))->instance.service();
  const auto is_neighbor = [&](const std::string& other) {
    const Holding* const held = other == id ? nullptr : Best(Key(other));
    const std::optional<Placement> placement = held == nullptr ? std::nullopt : held->placement;
    return placement && placement->has_default_id && subject.MayBeOn(placement->host);
  };
  subject.has_neighbors = (before != nullptr && before->has_neighbors) || is_neighbor(service);
  const auto& services = agent_.state().services;
  for (auto other = services.lower_bound(service + "@");
       !subject.has_neighbors && other != services.end() && other->first.starts_with(service + "@");
       ++other) {
    subject.has_neighbors = is_neighbor(other->first);
  }
  maintenance.SetSubject(id, subject);
}

void Leases::KeepMaintenanceApart(const InstanceSpec& instance, const Placement& placement) {
  Maintenance& maintenance = agent_.maintenance();
  const std::string& id = rpc::IdOf(instance);
  const bool is_successor = CheckFree(id).ok() && placement.state != Placement::State::kExplicit;
  if (const Maintenance::Subject* const drained = maintenance.SubjectOf(id);
      is_successor && drained != nullptr && drained->has_default_id &&
      !drained->containers.empty() && !drained->Matches(instance.port(), placement)) {
    Maintenance::Subject subject = *drained;
    subject.former_id = id;
    subject.is_drained_again = false;
    maintenance.Suspend(id);
    maintenance.SetSubject(id, subject);
    std::string own = rpc::IdAtAddress(instance.service(), *subject.containers.begin());
    // A drained container on another host may have the same address.
    if (const Maintenance::Subject* const other = maintenance.SubjectOf(own);
        other != nullptr && !other->MayBeOn(placement.host)) {
      const std::string& address =
          placement.host.empty() ? *subject.containers.begin() : placement.host;
      own = rpc::IdAtPort(instance.service(), address, subject.port);
    }
    Holds(own) ? maintenance.Forget(id) : maintenance.Rename(id, own);
  }
  for (auto [other, subject] : maintenance.DefaultIdsOf(instance.service())) {
    if (other == id || !subject.MayBeOn(placement.host)) continue;
    const bool has_returned =
        is_successor && subject.former_id == id && subject.Matches(instance.port(), placement);
    subject.has_neighbors = !has_returned;
    maintenance.SetSubject(other, subject);
    if (has_returned) maintenance.Rename(other, id);
  }
}

void Leases::Erase(const std::string& lease_id, Changes& changes) {
  const std::unique_ptr<Lease> lease = std::move(leases_.extract(lease_id).mapped());
  while (!lease->instances.empty()) {
    Unhold(*lease, std::string(lease->instances.begin()->first), changes);
  }
  sessions_.erase(lease->session);
  expiries_.Take(lease->id);
  unkept_.erase(lease->id);
  store_.Remove(Kept::kLease, lease->id);
}

void Leases::Keep(Lease& lease) {
  HoldOpen kept;
  kept.set_lease_id(lease.id);
  kept.set_ttl_ms(lease.ttl_ms);
  kept.set_grace_ms(lease.grace_ms);
  nlohmann::json tables;
  for (const auto& [key, held] : lease.instances) {
    *kept.add_instances() = held.instance;
    if (!held.output.empty()) tables[kOutputsKey][key] = held.output;
    if (!lease.lacks_placements && !held.instance.address().empty())
      tables.emplace(kPlacementsKey, nlohmann::json::object());
    if (held.placement) tables[kPlacementsKey][key] = PlacementJson(*held.placement);
    if (held.revision == 0) continue;
    tables[kRevisionsKey][key] = held.revision;
    tables[kInitialsKey][key] = held.initial;
    tables[kInitialRevisionsKey][key] = held.initial_revision;
  }
  std::string body;
  const bool encoded = google::protobuf::util::MessageToJsonString(kept, &body).ok();
  if (encoded && !tables.empty()) {
    nlohmann::json whole = nlohmann::json::parse(body, nullptr, false);
    whole.update(tables);
    body = whole.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  }
  if (encoded) {
    store_.Put(Kept::kLease, lease.id, body);
  } else {
    PHAROS_LOG(kError, "agent", "Cannot encode lease \"%s\", so it will not survive a restart",
               rpc::Excerpt(lease.id));
  }
  unkept_.erase(lease.id);
}

// A large lease is written anew for each change, so several share one.
void Leases::KeepChange(Lease& lease) {
  if (lease.octets > kKeptAtOnceOctetsMax) return KeepLater(lease);
  Keep(lease);
}

void Leases::KeepLater(Lease& lease) {
  if (unkept_.empty()) keep_timer_.Once(kKeepDelay, [this] { Flush(); });
  unkept_.insert(lease.id);
}

void Leases::Flush() {
  const std::set<std::string> unkept = unkept_;
  for (const std::string& id : unkept) Keep(*leases_.find(id)->second);
}

void Leases::Expire(const DeadlineTimer<std::string>::Items& due) {
  Changes changes;
  for (const auto& [id, nothing] : due) Erase(id, changes);
  expired_ += due.size();
  for (const std::string& id : changes.removed) {
    PHAROS_LOG(kInfo, "agent", "Deregistered a service whose lease holder disconnected: service=%s",
               id);
  }
  if (!changes.set.empty() || !changes.removed.empty()) Apply(std::move(changes), nullptr);
}

LeaseCounts Leases::counts() const {
  return {.leases = leases_.size(),
          .orphans = leases_.size() - sessions_.size(),
          .instances = owners_.size(),
          .expired = expired_,
          .refused = refused_};
}

}  // namespace pharos::agent
