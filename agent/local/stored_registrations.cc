#include "agent/local/stored_registrations.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "absl/container/flat_hash_set.h"
#include "agent/local/body.h"
#include "agent/local/state/check_ids.h"
#include "base/log/log.h"
#include "http/json/check_body.h"

namespace pharos::agent {
namespace {

void StoreCheck(Store& store, const CheckDefinition& check) {
  store.Put(Kept::kCheck, check.id, http::CheckDefinitionJson(check));
}

// The replacement is a critical TTL check. Only the catalog can tell which check the file held; if
// it cannot, the replacement applies to the whole node.
CheckDefinition StandInFor(const std::string& file_name, const registry::NodeEntry* node) {
  CheckDefinition check;
  check.id = "damaged-check:" + file_name.substr(0, 8);
  check.name = "Damaged check";
  check.ttl = absl::Minutes(1);
  if (node != nullptr) {
    for (const auto& known : node->checks) {
      if (Store::FileName(std::string(known->id)) != file_name) continue;
      check.id = std::string(known->id);
      check.service_id = std::string(known->service_id);
    }
  }
  check.notes = "The stored definition of this check was damaged. Register it again";
  if (Store::FileName(check.id) != file_name) {
    check.notes += ", and then remove this one: PUT /v1/agent/check/deregister/" + check.id;
  }
  return check;
}

}  // namespace

std::vector<ServiceDefinition> LoadStoredServices(const Store& store, bool scripts_enabled) {
  std::vector<ServiceDefinition> services;
  CheckIds ids;
  for (const KeptRegistration& kept : store.Load(Kept::kService)) {
    absl::StatusOr<ServiceDefinition> service = ParseServiceBody(kept.body, scripts_enabled);
    if (service.ok()) {
      for (CheckDefinition& check : service->checks) ids.KeepApart(check);
      services.push_back(*std::move(service));
    } else {
      PHAROS_LOG(kError, "agent", "Skipping stored service \"%s\": %s", kept.id,
                 std::string(service.status().message()));
    }
  }
  return services;
}

std::vector<CheckDefinition> LoadStoredChecks(Store& store, const LocalState& state,
                                              const registry::NodeEntry* in_catalog,
                                              bool scripts_enabled) {
  std::vector<CheckDefinition> checks;
  CheckIds ids;
  for (const auto& [id, check] : state.checks) ids.Take(id, check.definition.service_id);
  std::set<std::string> damaged;
  for (const KeptRegistration& kept : store.Load(Kept::kCheck, &damaged)) {
    absl::StatusOr<CheckDefinition> check = ParseCheckBody(kept.body, scripts_enabled);
    const bool has_service =
        check.ok() && (check->service_id.empty() || state.FindService(check->service_id));
    if (!has_service) {
      PHAROS_LOG(kError, "agent", "Skipping stored check \"%s\": %s", kept.id,
                 check.ok() ? "its service is no longer registered"
                            : std::string(check.status().message()));
      continue;
    }
    const auto there = state.checks.find(check->id);
    if (there != state.checks.end() && there->second.source == Source::kConfig) {
      store.Remove(Kept::kCheck, kept.id);
      continue;
    }
    ids.KeepApart(*check);
    checks.push_back(*std::move(check));
  }
  for (const std::string& name : damaged) {
    CheckDefinition check = StandInFor(name, in_catalog);
    const bool has_owner = check.service_id.empty() || state.FindService(check.service_id);
    if (!has_owner || state.checks.contains(check.id) ||
        std::ranges::count(checks, check.id, &CheckDefinition::id) > 0)
      continue;
    PHAROS_LOG(kError, "agent", "Check \"%s\" is critical: %s", check.id, check.notes);
    StoreCheck(store, check);
    if (Store::FileName(check.id) != name) {
      store.RemoveByName(Kept::kCheck, name, store.Path(Kept::kCheck, check.id));
    }
    checks.push_back(std::move(check));
  }
  return checks;
}

void StoreService(Store& store, const LocalState& state, const ServiceDefinition& service,
                  std::string_view body, const std::vector<std::string>& replaced) {
  absl::flat_hash_set<std::string> named(replaced.begin(), replaced.end());
  for (const CheckDefinition& check : service.checks) named.insert(check.id);
  for (const LocalCheck* check : state.ChecksOf(service.id)) {
    const std::string& id = check->definition.id;
    const bool stays =
        check->source == Source::kApi && check->type != "maintenance" && !named.contains(id);
    if (stays && !store.Find(Kept::kCheck, id)) StoreCheck(store, check->definition);
  }
  store.Put(Kept::kService, service.id, body);
  // These are part of the service's file again.
  for (const CheckDefinition& check : service.checks) {
    if (!state.checks.contains(check.id)) continue;
    store.RemoveByName(Kept::kCheck, Store::FileName(check.id),
                       store.Path(Kept::kService, service.id));
  }
}

void StoreServiceWithout(Store& store, const LocalState& state, const LocalCheck& check) {
  const std::string& service_id = check.definition.service_id;
  if (check.source != Source::kApi || service_id.empty()) return;
  const std::optional<KeptRegistration> kept = store.Find(Kept::kService, service_id);
  const std::optional<std::string> body = kept ? WithoutChecks(kept->body) : std::nullopt;
  if (!body) return;
  // The others are kept by themselves from now on.
  for (const LocalCheck* other : state.ChecksOf(service_id)) {
    if (other == &check || other->source != Source::kApi || other->type == "maintenance") continue;
    StoreCheck(store, other->definition);
  }
  store.Put(Kept::kService, service_id, *body);
}

}  // namespace pharos::agent
