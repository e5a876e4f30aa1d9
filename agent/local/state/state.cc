#include "agent/local/state/state.h"

#include <functional>
#include "absl/strings/str_format.h"
#include "agent/local/state/registration.h"
#include "base/text/utf8.h"
#include "registry/command.h"
#include "registry/make_records.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

constexpr const char* kNodeReason =
    "Maintenance mode is enabled for this node, but no reason was provided. This is a default "
    "message.";
constexpr const char* kServiceReason =
    "Maintenance mode is enabled for this service, but no reason was provided. This is a default "
    "message.";

}  // namespace

RecordKey RecordKey::Service(std::string_view id) {
  return {Kind::kService, registry::LowerCase(id)};
}

RecordKey RecordKey::Check(std::string_view id) { return {Kind::kCheck, registry::LowerCase(id)}; }

void LocalState::SetService(LocalService service) {
  const std::string id = service.definition.id;
  const RecordKey key = RecordKey::Service(id);
  const auto record = [](const LocalService& of) {
    return registry::MakeService(MakeServiceRecord(of.definition));
  };
  std::vector<std::string>& spellings = service_spellings[key.id];
  if (spellings.empty() || !SameContent(*record(services.at(spellings.back())), *record(service))) {
    changed.insert(key);
  }
  std::erase(spellings, id);
  spellings.push_back(id);
  services[id] = std::move(service);
}

void LocalState::EraseService(const std::string& id) {
  const RecordKey key = RecordKey::Service(id);
  std::vector<std::string>& spellings = service_spellings[key.id];
  std::erase(spellings, id);
  if (spellings.empty()) service_spellings.erase(key.id);
  if (services.erase(id) > 0) changed.insert(key);
}

const LocalService* LocalState::FindService(const std::string& id) const {
  const auto found = services.find(id);
  return found == services.end() ? nullptr : &found->second;
}

const LocalCheck* LocalState::FindCheckLike(const std::string& id) const {
  const auto spelled = check_spellings.find(registry::LowerCase(id));
  return spelled == check_spellings.end() ? nullptr : &checks.find(spelled->second)->second;
}

LocalCheck& LocalState::SetCheck(LocalCheck check) {
  const std::string id = check.definition.id;
  const auto before = checks.find(id);
  if (before != checks.end() && MakeCheckRecord(before->second).SerializeAsString() ==
                                    MakeCheckRecord(check).SerializeAsString()) {
    return before->second = std::move(check);
  }
  EraseCheck(id);
  changed.insert(RecordKey::Check(id));
  check_spellings[registry::LowerCase(id)] = id;
  check_ids[check.definition.service_id].insert(id);
  return checks[id] = std::move(check);
}

void LocalState::EraseCheck(const std::string& id) {
  const auto found = checks.find(id);
  if (found == checks.end()) return;
  const auto ids = check_ids.find(found->second.definition.service_id);
  ids->second.erase(id);
  if (ids->second.empty()) check_ids.erase(ids);
  check_spellings.erase(registry::LowerCase(id));
  changed.insert(RecordKey::Check(id));
  checks.erase(found);
}

std::vector<const LocalCheck*> LocalState::ChecksOf(const std::string& service_id) const {
  std::vector<const LocalCheck*> found;
  const auto ids = check_ids.find(service_id);
  if (ids == check_ids.end()) return found;
  for (const std::string& id : ids->second) found.push_back(&checks.find(id)->second);
  return found;
}

std::set<std::string> LocalState::LongCritical(MonotonicTime now) const {
  std::set<std::string> gone;
  for (const auto& [id, check] : checks) {
    const absl::Duration after = check.definition.deregister_critical_service_after;
    if (after <= absl::ZeroDuration() || check.definition.service_id.empty()) continue;
    if (now - check.critical_since > std::max(after, absl::Minutes(1))) {
      gone.insert(check.definition.service_id);
    }
  }
  return gone;
}

std::string MaintenanceCheckId(const std::string& service_id) {
  return service_id.empty() ? "_node_maintenance" : "_service_maintenance:" + service_id;
}

std::string LeaseCheckId(const std::string& service_id) {
  std::string id = "lease:" + service_id;
  if (id.size() <= registry::kNameBytesMax) return id;
  // The service's id may be as long as a check's. A hash stands in for its end.
  constexpr size_t kHashDigits = 16;
  return absl::StrFormat("%s%016x", ToUtf8(id, registry::kNameBytesMax - kHashDigits),
                         std::hash<std::string>()(registry::LowerCase(id)));
}

LocalCheck MakeMaintenanceCheck(const std::string& service_id, const std::string& reason) {
  LocalCheck check;
  check.definition.id = MaintenanceCheckId(service_id);
  check.definition.name = service_id.empty() ? "Node Maintenance Mode" : "Service Maintenance Mode";
  check.definition.service_id = service_id;
  check.definition.notes = !reason.empty()      ? ToUtf8(reason, registry::kTextOctetsMax)
                           : service_id.empty() ? kNodeReason
                                                : kServiceReason;
  check.type = "maintenance";
  return check;
}

}  // namespace pharos::agent
