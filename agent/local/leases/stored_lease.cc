#include "agent/local/leases/stored_lease.h"

#include <google/protobuf/util/json_util.h>

#include <nlohmann/json.hpp>

#include "registry/records/records.h"
#include "rpc/requests/validate.h"

namespace pharos::agent {
namespace {

constexpr char kOutputsKey[] = "outputs", kRevisionsKey[] = "revisions",
               kInitialsKey[] = "initials", kInitialRevisionsKey[] = "initial_revisions",
               kPlacementsKey[] = "placements", kAliasesKey[] = "aliases",
               kArrivalsKey[] = "arrivals", kNodeMaintenanceKey[] = "node_maintenance";

template <typename T>
T StoredValue(const nlohmann::json& lease, const char* table, const std::string& key, T otherwise) {
  if (!lease.contains(table) || !lease[table].contains(key)) return otherwise;
  const nlohmann::json& value = lease[table][key];
  return value.type() == nlohmann::json(otherwise).type() ? value.get<T>() : otherwise;
}

void DecodePlacement(nlohmann::json stored, Holding& holding) {
  constexpr int kStatedByProgram = 3;
  if (!stored["own"].is_string() || !stored["host"].is_string() ||
      stored["state"] == kStatedByProgram) {
    return;
  }
  Placement& placement = holding.placement.emplace(Placement{stored["own"], stored["host"]});
  for (const Placement::State state :
       {Placement::State::kAnswered, Placement::State::kConfigured}) {
    if (stored["state"] == state) placement.state = state;
  }
  if (stored["default_id"] != true || !holding.aliases.empty()) return;
  const discovery::v1::InstanceSpec& instance = holding.instance;
  holding.has_earlier_id = true;
  holding.aliases = {
      rpc::IdOnBridge(instance.service(), instance.port(), placement.own, placement.host)};
  holding.arrival = holding.id() == instance.service() ? 0 : 1;
}

Holding DecodeHolding(const nlohmann::json& body, const discovery::v1::InstanceSpec& instance) {
  const std::string key = registry::LowerCase(rpc::IdOf(instance));
  Holding holding;
  holding.instance = instance;
  holding.output = StoredValue(body, kOutputsKey, key, std::string());
  holding.revision = StoredValue(body, kRevisionsKey, key, uint64_t{0});
  holding.initial = StoredValue(body, kInitialsKey, key, FingerprintOf(instance));
  holding.initial_revision = StoredValue(body, kInitialRevisionsKey, key, uint64_t{0});
  holding.arrival = StoredValue(body, kArrivalsKey, key, uint64_t{0});
  holding.node_maintenance = StoredValue(body, kNodeMaintenanceKey, key, std::string());
  for (const nlohmann::json& alias : StoredValue(body, kAliasesKey, key, nlohmann::json::array())) {
    if (alias.is_string()) holding.aliases.push_back(alias);
  }
  DecodePlacement(StoredValue(body, kPlacementsKey, key, nlohmann::json::object()), holding);
  return holding;
}

}  // namespace

std::optional<std::string> EncodeLease(const Lease& lease) {
  discovery::v1::HoldOpen open;
  open.set_lease_id(lease.id);
  open.set_ttl_ms(lease.ttl_ms);
  open.set_grace_ms(lease.grace_ms);
  nlohmann::json tables;
  for (const auto& [key, held] : lease.instances) {
    *open.add_instances() = held.instance;
    if (!held.output.empty()) tables[kOutputsKey][key] = held.output;
    if (!held.node_maintenance.empty()) tables[kNodeMaintenanceKey][key] = held.node_maintenance;
    if (!held.aliases.empty() && !held.has_earlier_id) {
      tables[kAliasesKey][key] = held.aliases;
      tables[kArrivalsKey][key] = held.arrival;
    }
    if (held.placement) {
      // A further port has only one alias, and is not the instance that the service's name means.
      tables[kPlacementsKey][key] = {{"own", held.placement->own},
                                     {"host", held.placement->host},
                                     {"default_id", held.has_earlier_id || held.aliases.size() > 1},
                                     {"state", held.placement->state}};
    }
    if (held.revision == 0) continue;
    tables[kRevisionsKey][key] = held.revision;
    tables[kInitialsKey][key] = held.initial;
    tables[kInitialRevisionsKey][key] = held.initial_revision;
  }
  std::string body;
  if (!google::protobuf::util::MessageToJsonString(open, &body).ok()) return std::nullopt;
  if (tables.empty()) return body;
  nlohmann::json whole = nlohmann::json::parse(body, nullptr, false);
  whole.update(tables);
  return whole.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::optional<Lease> DecodeLease(const std::string& body) {
  discovery::v1::HoldRequest request;
  discovery::v1::HoldOpen& open = *request.mutable_open();
  google::protobuf::util::JsonParseOptions options;
  options.ignore_unknown_fields = true;
  if (!google::protobuf::util::JsonStringToMessage(body, &open, options).ok() ||
      !rpc::Validate(request).ok()) {
    return std::nullopt;
  }
  const nlohmann::json tables = nlohmann::json::parse(body, nullptr, false);
  Lease lease;
  lease.id = open.lease_id();
  lease.ttl_ms = open.ttl_ms();
  lease.grace_ms = open.grace_ms();
  for (const discovery::v1::InstanceSpec& instance : open.instances())
    lease.instances[registry::LowerCase(rpc::IdOf(instance))] = DecodeHolding(tables, instance);
  return lease;
}

}  // namespace pharos::agent
