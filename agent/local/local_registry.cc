#include "agent/local/local_registry.h"

#include <algorithm>

#include "absl/container/flat_hash_set.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "agent/local/body.h"
#include "agent/local/sidecars.h"
#include "agent/local/state/check_ids.h"
#include "agent/local/stored_registrations.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/sockets/ip_address.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

// Until the first run of a check whose result was carried over from Consul. The check may depend on
// this agent's DNS or API, which open after it has been added.
constexpr absl::Duration kCarriedCheckDelay = absl::Seconds(3);
constexpr size_t kWaitingChecksShownMax = 10;

// The addresses of a service as each family's tagged ones, unless they were given.
void FillTaggedAddresses(ServiceDefinition& service) {
  const std::optional<IpAddress> ip = IpAddress::Parse(service.address);
  if (!ip) return;
  for (const char* side : {"lan", "wan"}) {
    const std::string tag = absl::StrFormat("%s_%s", side, ip->is_v4() ? "ipv4" : "ipv6");
    auto& tagged = service.tagged_addresses;
    const bool given = std::any_of(tagged.begin(), tagged.end(),
                                   [&tag](const auto& address) { return address.tag == tag; });
    if (!given) tagged.push_back({.tag = tag, .address = service.address, .port = service.port});
  }
}

}  // namespace

void LocalRegistry::TakeDefinitions(const Config& config) {
  const auto goes = [&config](Source source, bool named) {
    if (named || source == Source::kLease) return false;
    return source == Source::kConfig || config.data_dir.empty();
  };
  CheckIds ids;
  for (const auto& [id, check] : state_.checks) {
    if (!goes(check.source, false)) ids.Take(id, check.definition.service_id);
  }
  absl::flat_hash_set<std::string> services, checks;
  std::vector<ServiceDefinition> given = WithSidecars(config, state_);
  for (ServiceDefinition& service : given) {
    services.insert(service.id);
    for (CheckDefinition& check : service.checks) {
      ids.KeepApart(check);
      checks.insert(check.id);
    }
  }
  file_checks_ = config.checks;
  for (CheckDefinition& check : file_checks_) {
    ids.KeepApart(check);
    checks.insert(check.id);
  }

  std::vector<std::string> gone;
  for (const auto& [id, check] : state_.checks) {
    if (goes(check.source, checks.contains(id))) gone.push_back(id);
  }
  for (const std::string& id : gone) RemoveCheck(id);
  gone.clear();
  for (const auto& [id, service] : state_.services) {
    if (goes(service.source, services.contains(id))) gone.push_back(id);
  }
  for (const std::string& id : gone) RemoveService(id);

  for (ServiceDefinition& service : given) AddService(std::move(service), Source::kConfig);
  for (CheckDefinition check : file_checks_) {
    const std::optional<std::string> owner = parts_.find_checked(check.service_id);
    if (owner) check.service_id = *owner;
    if (owner || check.service_id.empty()) AddCheck(check, Source::kConfig);
  }
  has_definitions_ = true;
  ReportWaitingChecks();
}

void LocalRegistry::AddService(ServiceDefinition definition, Source source) {
  if (const std::string& address = definition.address;
      !address.empty() && !IpAddress::Parse(address) && registry::HostNameWire(address).empty()) {
    PHAROS_LOG(kWarn, "agent",
               "The address of service %s is \"%s\", which DNS cannot return; expected an IP "
               "address or host name, without a port or URL scheme",
               definition.id, address);
  }
  FillTaggedAddresses(definition);
  const std::string id = definition.id;
  parts_.maintenance.OnServiceAdded(id);
  if (source != Source::kLease) TakeFromLease(id);
  if (source != Source::kLease && has_definitions_) parts_.maintenance.ForgetIfSuspended(id);
  const std::vector<CheckDefinition> checks = definition.checks;
  const LocalService* const before = state_.FindService(id);
  // What the files say takes the place of a request, for good.
  if (source == Source::kConfig && (before == nullptr || before->source == Source::kApi)) {
    parts_.store.Remove(Kept::kService, id);
  }
  state_.SetService({.definition = std::move(definition), .source = source});
  parts_.on_service(id);
  for (const CheckDefinition& check : checks) AddCheck(check, source);
  // Those of the files that have waited for it.
  for (const CheckDefinition& check : file_checks_) {
    if (check.service_id == id) PlaceFileCheck(check);
  }
  ReportWaitingChecks();
}

void LocalRegistry::PlaceFileChecks(const std::set<std::string>& names) {
  if (names.empty()) return;
  for (const CheckDefinition& check : file_checks_) {
    if (names.contains(check.service_id)) PlaceFileCheck(check);
  }
  ReportWaitingChecks();
}

void LocalRegistry::ReportWaitingChecks() const {
  std::vector<std::string> waiting;
  for (const CheckDefinition& check : file_checks_) {
    // A check that a request has removed from its service does not wait.
    if (check.service_id.empty() || state_.checks.contains(check.id) ||
        parts_.find_checked(check.service_id))
      continue;
    if (waiting.size() == kWaitingChecksShownMax) {
      waiting.emplace_back("and more");
      break;
    }
    waiting.push_back(
        absl::StrFormat(R"(check "%s" waits for service "%s")", check.id, check.service_id));
  }
  if (waiting.empty()) return ForgetFault(FaultKind::kCheckWaits);
  ReportFault(FaultKind::kCheckWaits, absl::NotFoundError(absl::StrJoin(waiting, ", ")));
}

void LocalRegistry::PlaceFileCheck(CheckDefinition check) {
  const std::optional<std::string> owner = parts_.find_checked(check.service_id);
  if (!owner) return;
  check.service_id = *owner;
  const auto placed = state_.checks.find(check.id);
  if (placed == state_.checks.end()) return AddCheck(check, Source::kConfig);
  const LocalCheck& before = placed->second;
  if (before.source != Source::kConfig || before.definition.service_id == check.service_id) return;
  AddCheck(check, Source::kConfig);
  // It has kept the status that it had for the other instance.
  parts_.runner.RunAfter(check.id, absl::ZeroDuration());
}

void LocalRegistry::MoveChecks(const std::string& from, const std::string& to) {
  std::vector<LocalCheck> moved;
  for (const LocalCheck* check : state_.ChecksOf(from)) {
    if (check->source != Source::kLease && check->type != "maintenance") moved.push_back(*check);
  }
  for (LocalCheck& check : moved) {
    check.definition.service_id = to;
    AddCheck(check.definition, check.source);
    if (const auto kept = parts_.store.Find(Kept::kCheck, check.definition.id))
      parts_.store.Put(Kept::kCheck, kept->id, WithServiceId(kept->body, to));
  }
}

void LocalRegistry::RemoveCheckFile(const LocalCheck& check) {
  if (check.type == "maintenance") return parts_.maintenance.Forget(check.definition.service_id);
  if (check.source == Source::kApi) parts_.store.Remove(Kept::kCheck, check.definition.id);
}

void LocalRegistry::AddCheck(const CheckDefinition& definition, Source source) {
  const std::string id = definition.id;
  // To the catalog the same one, in another spelling.
  const LocalCheck* const like = state_.FindCheckLike(id);
  if (like != nullptr && like->definition.id != id) RemoveCheck(std::string(like->definition.id));
  const auto before = state_.checks.find(id);
  LocalCheck check;
  check.source = source;
  check.type = registry::TypeWordOf(definition);
  check.status = registry::ParseHealth(definition.status).value_or(registry::Health::kCritical);
  MonotonicTime ttl_deadline = MonotonicTime::InfinitePast();
  std::optional<absl::Duration> first_run;  // Otherwise at some time within its interval.
  if (before != state_.checks.end()) {
    // As AddService.
    if (source == Source::kConfig) RemoveCheckFile(before->second);
    // It goes on where it was: registering a service again is no news of its health.
    check.status = before->second.status;
    check.output = before->second.output;
    ttl_deadline = parts_.runner.TtlDeadline(id).value_or(MonotonicTime::InfinitePast());
    alias_checks_ -= before->second.type == "alias" ? 1 : 0;
  } else if (check.type == "ttl") {
    const std::optional<KeptTtl> kept = parts_.store.LoadTtl(id);
    if (kept && kept->deadline > parts_.clock.Now()) {
      check.status = kept->status;
      check.output = kept->output;
      ttl_deadline = parts_.clock.FromDate(kept->deadline);
    }
  } else if (const std::optional<KeptTtl> carried = parts_.store.LoadTtl(id)) {
    carried_.insert(id);  // By `pharos takeover`.
    if (carried->deadline > parts_.clock.Now()) {
      check.status = carried->status;
      check.output = carried->output;
    }
    first_run = kCarriedCheckDelay;
  } else if (const auto known = find_earlier_ ? find_earlier_(id) : std::nullopt) {
    if (earlier_ == Earlier::kAdopted) {
      check.status = known->status;
      check.output = known->output.get();
    }
    // It was healthy before this agent started.
    if (known->status != registry::Health::kCritical && check.status == registry::Health::kCritical)
      first_run = absl::ZeroDuration();
  }
  // Successes that must be repeated have to be an interval apart.
  const bool runs_early = !first_run && earlier_ == Earlier::kUnconfirmed &&
                          before == state_.checks.end() && definition.success_before_passing <= 1 &&
                          check.status == registry::Health::kCritical;
  if (check.status == registry::Health::kCritical) check.critical_since = parts_.clock.Monotonic();
  alias_checks_ += check.type == "alias" ? 1 : 0;
  check.definition = definition;
  const registry::Health initial = check.status;
  state_.SetCheck(std::move(check));
  const absl::Status started = parts_.runner.Set(definition, initial, ttl_deadline);
  if (!started.ok()) {
    PHAROS_LOG(kError, "agent", "Cannot start check \"%s\": %s", id,
               std::string(started.message()));
  }
  if (const auto answered = parts_.store.Find(Kept::kAnswered, id)) {
    answered->body == definition.udp ? parts_.runner.SetAnswered(id)
                                     : parts_.store.Remove(Kept::kAnswered, id);
  }
  if (first_run) parts_.runner.RunAfter(id, *first_run);
  // One that was critical is the more likely to hang.
  if (runs_early) parts_.runner.RunEarly(id, /*goes_first=*/!find_earlier_(id));
}

void LocalRegistry::RemoveCheck(const std::string& id) {
  const auto found = state_.checks.find(id);
  if (found == state_.checks.end()) return;
  if (found->second.type == "alias") --alias_checks_;
  RemoveCheckFile(found->second);
  if (found->second.type == "ttl") parts_.store.Remove(Kept::kTtl, id);
  if (!found->second.definition.udp.empty()) parts_.store.Remove(Kept::kAnswered, id);
  ForgetCarriedResult(id);
  parts_.runner.Remove(id);
  state_.changed_outputs.erase(id);
  state_.EraseCheck(id);
}

void LocalRegistry::ForgetCarriedResult(const std::string& check_id) {
  if (carried_.erase(check_id) > 0) parts_.store.Remove(Kept::kTtl, check_id);
}

void LocalRegistry::StoreAnswered(const std::string& check_id) {
  const auto found = state_.checks.find(check_id);
  if (found == state_.checks.end() || parts_.store.Find(Kept::kAnswered, check_id)) return;
  parts_.store.Put(Kept::kAnswered, check_id, found->second.definition.udp);
}

void LocalRegistry::RemoveService(const std::string& id) {
  const auto found = state_.services.find(id);
  if (found == state_.services.end()) return;
  if (found->second.source == Source::kApi) {
    parts_.store.Remove(Kept::kService, id);
  }
  std::vector<std::string> checks;
  for (const LocalCheck* check : state_.ChecksOf(id)) checks.push_back(check->definition.id);
  for (const std::string& check : checks) RemoveCheck(check);
  state_.EraseService(id);
  parts_.on_service(id);
  ReportWaitingChecks();
}

void LocalRegistry::TakeFromLease(const std::string& id) {
  const LocalService* service = state_.FindService(id);
  if (service == nullptr || service->source != Source::kLease) return;
  RemoveCheck(LeaseCheckId(id));
  parts_.on_taken_from_lease(id);
}

std::vector<std::string> LocalRegistry::ReplacedChecks(const ServiceDefinition& definition,
                                                       bool all) const {
  absl::flat_hash_set<std::string> named, once_apart;
  for (const CheckDefinition& check : definition.checks) {
    named.insert(check.id);
    if (check.ttl > absl::ZeroDuration()) once_apart.insert(SeparateCheckId(check));
  }
  std::vector<std::string> gone;
  for (const LocalCheck* check : state_.ChecksOf(definition.id)) {
    const std::string& id = check->definition.id;
    const bool is_of_files = std::ranges::count(file_checks_, id, &CheckDefinition::id) > 0;
    if (named.contains(id) || check->type == "maintenance" || is_of_files) continue;
    if (all || once_apart.contains(id)) gone.push_back(id);
  }
  return gone;
}

}  // namespace pharos::agent
