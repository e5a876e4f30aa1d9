#include "agent/local/leases.h"

#include <google/protobuf/util/json_util.h>
#include <uv.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "absl/strings/str_format.h"
#include "base/log.h"
#include "cluster/raft/state_full.h"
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

// In a stored lease, beside the fields of HoldOpen: the health outputs, by ID in lower case.
constexpr char kOutputsKey[] = "outputs";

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
bool SameSpec(const InstanceSpec& a, InstanceSpec b) {
  b.set_health(a.health());
  const ServiceDefinition x = MakeDefinition(a), y = MakeDefinition(b);
  return x.id == y.id && x.name == y.name && x.tags == y.tags && x.address == y.address &&
         x.port == y.port && x.meta == y.meta && x.weight_passing == y.weight_passing &&
         x.weight_warning == y.weight_warning && x.locality == y.locality;
}

LocalAgent::Held MakeHeld(const InstanceSpec& instance, std::string output) {
  return {.service = MakeDefinition(instance),
          .health = rpc::FromMessage(instance.health()),
          .output = std::move(output)};
}

std::string StoredOutput(const nlohmann::json& lease, const std::string& key) {
  const auto outputs = lease.find(kOutputsKey);
  if (outputs == lease.end()) return "";
  const auto output = outputs->find(key);
  return output != outputs->end() && output->is_string() ? output->get<std::string>() : "";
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
  std::vector<LocalAgent::Held> held;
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
    for (const InstanceSpec& instance : open.instances()) {
      const std::string key = Key(rpc::IdOf(instance));
      const bool free =
          !owners_.contains(key) && agent_.state().FindService(rpc::IdOf(instance)) == nullptr;
      if (!free) continue;
      owners_[key] = &lease;
      Put(lease, key, instance);
      held.push_back(MakeHeld(instance, StoredOutput(body, key)));
    }
    expiries_.Set(lease.id, absl::Milliseconds(lease.ttl_ms));
  }
  if (leases_.size() == before) return;
  PHAROS_LOG(kInfo, "agent", "Waiting for lease holders to reconnect: leases=%d instances=%d",
             leases_.size() - before, held.size());
  agent_.ChangeHeld(std::move(held), {}, [](const absl::StatusOr<uint64_t>&) {});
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

absl::Status Leases::CheckRoom(size_t more) const {
  if (owners_.size() + more <= kInstancesMax) return absl::OkStatus();
  return rpc::WithRetry(absl::ResourceExhaustedError(absl::StrFormat(
                            "this agent holds %d instances (limit %d); register with another agent",
                            owners_.size(), kInstancesMax)),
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

void Leases::Drop(Lease& lease, const std::string& key) {
  const auto found = lease.instances.find(key);
  if (found == lease.instances.end()) return;
  lease.octets -= OctetsOf(found->second);
  lease.instances.erase(found);
}

void Leases::Put(Lease& lease, const std::string& key, InstanceSpec instance) {
  lease.octets += OctetsOf(instance);
  const auto [at, is_new] = lease.instances.try_emplace(key);
  if (!is_new) lease.octets -= OctetsOf(at->second);
  at->second = std::move(instance);
}

absl::Status Leases::Claim(const InstanceSpec& instance, const Lease* lease) {
  const std::string& id = rpc::IdOf(instance);
  const auto owner = owners_.find(Key(id));
  if (owner == owners_.end()) {
    if (!agent_.state().service_spellings.contains(Key(id))) return absl::OkStatus();
    return InUse(id, "a configuration file or an API request");
  }
  if (owner->second == lease) return absl::OkStatus();
  // Whose holder is away has no say: a restarted process takes its place.
  return owner->second->session == 0 ? absl::OkStatus() : InUse(id, "another lease holder");
}

void Leases::Open(HoldOpen request, Registrar::Taken taken, Registrar::OpenDone done) {
  const auto found = leases_.find(request.lease_id());
  Lease* lease = found == leases_.end() ? nullptr : found->second.get();
  const bool resumed = lease != nullptr;
  absl::Status claimed = absl::OkStatus();
  size_t more = 0;
  for (const InstanceSpec& instance : request.instances()) {
    claimed.Update(Claim(instance, lease));
    if (!owners_.contains(Key(rpc::IdOf(instance)))) ++more;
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
    lease->taken(rpc::WithReason(absl::AbortedError("another stream has resumed this lease"),
                                 "LEASE_TAKEN"));
  }
  expiries_.Take(lease->id);
  lease->session = ++last_session_;
  sessions_[lease->session] = lease;
  lease->taken = std::move(taken);
  const uint32_t ttl_ms = request.ttl_ms() == 0 ? rpc::kLeaseTtlDefaultMs : request.ttl_ms();
  const bool same_times = lease->ttl_ms == ttl_ms && lease->grace_ms == request.grace_ms();
  lease->ttl_ms = ttl_ms;
  lease->grace_ms = request.grace_ms();

  std::vector<std::string> removed;
  std::map<std::string, InstanceSpec> before;
  before.swap(lease->instances);
  lease->octets = 0;
  std::vector<LocalAgent::Held> set;
  for (InstanceSpec& instance : *request.mutable_instances()) {
    const std::string key = Key(rpc::IdOf(instance));
    const auto known = before.find(key);
    bool changed = true;
    std::string known_output;
    if (known != before.end()) {
      changed = !SameSpec(known->second, instance);
      if (instance.health() == discovery::v1::HEALTH_UNSPECIFIED) {
        instance.set_health(known->second.health());
      }
      changed |= instance.health() != known->second.health();
      // In another spelling it is another one to this agent.
      if (rpc::IdOf(known->second) != rpc::IdOf(instance)) {
        removed.push_back(rpc::IdOf(known->second));
      }
      known_output = OutputOf(instance);
      before.erase(known);
    } else {
      TakeOver(instance, removed);
    }
    if (changed) set.push_back(MakeHeld(instance, known_output));
    owners_[key] = lease;
    Put(*lease, key, std::move(instance));
  }
  for (const auto& [key, instance] : before) {
    owners_.erase(key);
    removed.push_back(rpc::IdOf(instance));
  }
  // After a restart of the agent many come back at once, and most of them as they were.
  if (!resumed || !same_times || !set.empty() || !removed.empty()) Keep(*lease);

  Registrar::Opened opened;
  opened.session = lease->session;
  opened.response.set_lease_id(lease->id);
  opened.response.set_resumed(resumed);
  opened.response.set_ttl_ms(lease->ttl_ms);
  opened.response.set_grace_ms(lease->grace_ms);
  opened.response.set_node_address(agent_.node().address());
  auto answer = [this, opened,
                 done = std::move(done)](const absl::StatusOr<uint64_t>& index) mutable {
    // A resumed lease goes on in a full state, or its running instances would leave DNS.
    if (!index.ok() && !(opened.response.resumed() && cluster::IsStateFull(index.status()))) {
      // The catalog would not have it, so there is nothing to hold.
      if (const Lease* refused = FindSession(opened.session)) {
        agent_.ChangeHeld({}, Erase(refused->id), [](const absl::StatusOr<uint64_t>&) {});
      }
      return done(index.status());
    }
    opened.response.set_index(index.value_or(agent_.catalog_index()));
    done(opened);
  };
  agent_.ChangeHeld(std::move(set), removed, std::move(answer));
}

void Leases::Change(Registrar::Session session, const HoldRequest& request, Registrar::Done done) {
  Lease* lease = FindSession(session);
  if (lease == nullptr) return done(SessionOver());
  switch (request.request_case()) {
    case HoldRequest::kRegister:
      return Register(*lease, request.register_().instance(), std::move(done));
    case HoldRequest::kDeregister:
      return Deregister(*lease, request.deregister().id(), std::move(done));
    case HoldRequest::kHealth:
      return Report(*lease, request.health(), std::move(done));
    default:
      return done(absl::InvalidArgumentError("expected register, deregister or health"));
  }
}

void Leases::Register(Lease& lease, InstanceSpec instance, Registrar::Done done) {
  const std::string id = rpc::IdOf(instance);
  const std::string key = Key(id);
  const auto known = lease.instances.find(key);
  absl::Status claimed = Claim(instance, &lease);
  const bool is_new = known == lease.instances.end();
  if (claimed.ok() && is_new) claimed = CheckRoom(1);
  if (claimed.ok()) claimed = CheckSize(lease, instance, is_new ? nullptr : &known->second);
  if (!claimed.ok()) {
    if (absl::IsResourceExhausted(claimed)) ++refused_;
    return done(claimed);
  }
  std::vector<std::string> removed;
  if (is_new) {
    TakeOver(instance, removed);
  } else {
    if (instance.health() == discovery::v1::HEALTH_UNSPECIFIED) {
      instance.set_health(known->second.health());
    }
    if (rpc::IdOf(known->second) != id) removed.push_back(rpc::IdOf(known->second));
  }
  owners_[key] = &lease;
  LocalAgent::Held held = MakeHeld(instance, is_new ? "" : OutputOf(instance));
  Put(lease, key, std::move(instance));
  KeepChange(lease);
  agent_.ChangeHeld({std::move(held)}, removed,
                    [this, id, is_new, session = lease.session,
                     done = std::move(done)](const absl::StatusOr<uint64_t>& index) {
                      if (!cluster::IsStateFull(index.status())) {
                        if (!index.ok()) Forget(Key(id));
                      } else if (Lease* const holder = FindSession(session);
                                 holder != nullptr && is_new) {
                        Deregister(*holder, id, [](const absl::StatusOr<uint64_t>&) {});
                      }
                      done(index);
                    });
}

void Leases::Deregister(Lease& lease, const std::string& id, Registrar::Done done) {
  const auto found = lease.instances.find(Key(id));
  if (found == lease.instances.end()) return done(NotHeld(id));
  const std::string its_id = rpc::IdOf(found->second);
  const std::string key = found->first;
  owners_.erase(key);
  Drop(lease, key);
  KeepChange(lease);
  agent_.ChangeHeld({}, {its_id}, std::move(done));
}

void Leases::Report(Lease& lease, const discovery::v1::HoldHealth& report, Registrar::Done done) {
  const auto found = lease.instances.find(Key(report.id()));
  if (found == lease.instances.end()) return done(NotHeld(report.id()));
  InstanceSpec changed = found->second;
  changed.set_health(report.health());
  Put(lease, found->first, std::move(changed));
  KeepLater(lease);
  agent_.ReportHeld(MakeHeld(found->second, report.output()), std::move(done));
}

void Leases::Release(Registrar::Session session, Registrar::Done done) {
  Lease* lease = FindSession(session);
  if (lease == nullptr) return done(SessionOver());
  agent_.ChangeHeld({}, Erase(lease->id), std::move(done));
}

void Leases::Lost(Registrar::Session session) {
  Lease* lease = FindSession(session);
  if (lease == nullptr) return;
  sessions_.erase(session);
  lease->session = 0;
  lease->taken = nullptr;
  if (lease->grace_ms == 0) return Expire({{lease->id, {}}});
  expiries_.Set(lease->id, absl::Milliseconds(lease->grace_ms));
}

std::vector<std::string> Leases::HeldBy(const std::string& lease_id) const {
  std::vector<std::string> ids;
  const auto found = leases_.find(lease_id);
  if (found == leases_.end()) return ids;
  for (const auto& [key, instance] : found->second->instances) ids.push_back(rpc::IdOf(instance));
  return ids;
}

bool Leases::Holds(const std::string& id) const { return owners_.contains(Key(id)); }

absl::Status Leases::CheckFree(const std::string& id) const {
  const auto owner = owners_.find(Key(id));
  if (owner == owners_.end() || owner->second->session == 0) return absl::OkStatus();
  return rpc::WithReason(
      absl::AlreadyExistsError(absl::StrFormat(
          "instance \"%s\" is held by a gRPC client (Hold) and is removed when that client "
          "releases it or exits. Use a different ID for another instance",
          rpc::Excerpt(id))),
      "ID_IN_USE");
}

void Leases::OnTaken(const std::string& id) {
  const auto owner = owners_.find(Key(id));
  if (owner == owners_.end()) return;
  Lease& lease = *owner->second;
  Forget(Key(id));
  if (lease.session == 0) return;
  sessions_.erase(lease.session);
  lease.session = 0;
  const Registrar::Taken taken = std::exchange(lease.taken, nullptr);
  expiries_.Set(lease.id, std::max(absl::Milliseconds(lease.grace_ms), kReturnDelay));
  taken(InUse(id, "an agent configuration file"));
}

void Leases::Forget(const std::string& lower_id) {
  const auto owner = owners_.find(lower_id);
  if (owner == owners_.end()) return;
  Lease& lease = *owner->second;
  owners_.erase(owner);
  Drop(lease, lower_id);
  KeepChange(lease);
}

void Leases::TakeOver(const InstanceSpec& instance, std::vector<std::string>& removed) {
  const std::string key = Key(rpc::IdOf(instance));
  const auto owner = owners_.find(key);
  if (owner == owners_.end()) return;
  const std::string& old_id = rpc::IdOf(owner->second->instances.at(key));
  if (old_id != rpc::IdOf(instance)) removed.push_back(old_id);
  Forget(key);
}

std::string Leases::OutputOf(const InstanceSpec& instance) const {
  const LocalCheck* const check = agent_.state().FindCheckLike(LeaseCheckId(rpc::IdOf(instance)));
  const bool applies = check != nullptr && check->status == rpc::FromMessage(instance.health());
  return applies ? check->output : "";
}

std::vector<std::string> Leases::Erase(const std::string& lease_id) {
  Lease& lease = *leases_.find(lease_id)->second;
  std::vector<std::string> ids;
  for (const auto& [key, instance] : lease.instances) {
    owners_.erase(key);
    ids.push_back(rpc::IdOf(instance));
  }
  if (lease.session != 0) sessions_.erase(lease.session);
  expiries_.Take(lease.id);
  unkept_.erase(lease_id);
  store_.Remove(Kept::kLease, lease_id);
  leases_.erase(lease_id);
  return ids;
}

void Leases::Keep(Lease& lease) {
  HoldOpen kept;
  kept.set_lease_id(lease.id);
  kept.set_ttl_ms(lease.ttl_ms);
  kept.set_grace_ms(lease.grace_ms);
  nlohmann::json outputs;
  for (const auto& [key, instance] : lease.instances) {
    *kept.add_instances() = instance;
    if (std::string output = OutputOf(instance); !output.empty()) outputs[key] = std::move(output);
  }
  std::string body;
  const bool encoded = google::protobuf::util::MessageToJsonString(kept, &body).ok();
  if (encoded && !outputs.empty()) {
    nlohmann::json whole = nlohmann::json::parse(body, nullptr, false);
    whole[kOutputsKey] = std::move(outputs);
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
  std::vector<std::string> removed;
  for (const auto& [id, nothing] : due) {
    for (std::string& instance : Erase(id)) {
      PHAROS_LOG(kInfo, "agent",
                 "Deregistered a service whose lease holder disconnected: service=%s", instance);
      removed.push_back(std::move(instance));
    }
    ++expired_;
  }
  if (removed.empty()) return;
  agent_.ChangeHeld({}, removed, [](const absl::StatusOr<uint64_t>&) {});
}

LeaseCounts Leases::counts() const {
  return {.leases = leases_.size(),
          .orphans = leases_.size() - sessions_.size(),
          .instances = owners_.size(),
          .expired = expired_,
          .refused = refused_};
}

}  // namespace pharos::agent
