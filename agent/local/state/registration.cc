#include "agent/local/state/registration.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/strings/str_format.h"
#include "acl/access_control.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/text/utf8.h"
#include "base/version.h"
#include "registry/command.h"
#include "registry/make_records.h"
#include "registry/records/records.h"
#include "registry/snapshot/server_service.h"

namespace pharos::agent {
namespace {

// Of the gossip and Raft protocols that other servers and tools ask for.
constexpr std::pair<std::string_view, std::string_view> kServerMeta[] = {
    {"non_voter", "false"},     {"raft_version", "3"},      {"serf_protocol_current", "2"},
    {"serf_protocol_max", "5"}, {"serf_protocol_min", "1"}, {"version", kApiVersion},
};

void SetLocality(const registry::Locality& from, catalog::v1::Locality& to) {
  to.set_region(from.region);
  to.set_zone(from.zone);
}

std::string DurationText(absl::Duration duration) {
  return duration == absl::ZeroDuration() ? "" : FormatGoDuration(duration);
}

bool IsThere(const registry::Service* there, const catalog::v1::Service& wanted) {
  return there != nullptr && SameContent(*there, *registry::MakeService(wanted));
}

bool IsThere(const registry::HealthCheck* there, const catalog::v1::HealthCheck& wanted) {
  if (there == nullptr) return false;
  const std::unique_ptr<registry::HealthCheck> made = registry::MakeHealthCheck(wanted);
  made->service_name = there->service_name;
  return SameContent(*there, *made);
}

absl::Status Validate(const catalog::v1::Register& change, std::string_view what,
                      std::string_view id) {
  catalog::v1::Command command;
  *command.mutable_register_() = change;
  absl::Status valid = registry::PrepareCommand(command);
  if (valid.ok()) return valid;
  return absl::InvalidArgumentError(
      absl::StrFormat("%s \"%s\": %s", what, ToUtf8(id), std::string(valid.message())));
}

bool ServiceDiffers(const RecordKey& key, const catalog::v1::Register& node,
                    const LocalState& state, const registry::Service* there) {
  const auto spellings = state.service_spellings.find(key.id);
  if (spellings != state.service_spellings.end()) {
    return !IsThere(there,
                    MakeServiceRecord(state.services.at(spellings->second.back()).definition));
  }
  const catalog::v1::Service* const builtin = FindBuiltin(node.services(), key);
  return builtin == nullptr ? there != nullptr : !IsThere(there, *builtin);
}

bool CheckDiffers(const RecordKey& key, const catalog::v1::Register& node, const LocalState& state,
                  const registry::HealthCheck* there) {
  if (FindBuiltin(node.checks(), key) != nullptr) return there == nullptr;
  const LocalCheck* const check = state.FindCheckLike(key.id);
  if (check == nullptr || there == nullptr) return check != nullptr || there != nullptr;
  catalog::v1::HealthCheck wanted = MakeCheckRecord(*check);
  if (state.changed_outputs.contains(wanted.id())) wanted.set_output(there->output.get());
  return !IsThere(there, wanted);
}

}  // namespace

catalog::v1::Register MakeNodeRegistration(const Config& config, const std::string& node_id) {
  catalog::v1::Register change;
  catalog::v1::Node& node = *change.mutable_node();
  node.set_name(config.node_name);
  node.set_id(node_id);
  node.set_address(config.advertise_addr.ToString());
  node.set_datacenter(config.datacenter);
  for (const auto& [name, address] : config.tagged_addresses) {
    (*node.mutable_tagged_addresses())[name] = address;
  }
  // Clients of Consul compare a node's metadata with this entry in it.
  (*node.mutable_meta())["consul-network-segment"] = "";
  for (const auto& [key, value] : config.node_meta) (*node.mutable_meta())[key] = ToUtf8(value);
  SetLocality(config.locality, *node.mutable_locality());
  if (config.server) {
    catalog::v1::Service& server = *change.add_services();
    server.set_id(registry::kServerService);
    server.set_name(registry::kServerService);
    (*server.mutable_meta())[registry::kYieldsNameMeta] = "true";
    server.set_port(static_cast<uint32_t>(std::max(config.ports.server, 0)));
    for (const auto& [key, value] : kServerMeta) {
      (*server.mutable_meta())[std::string(key)] = value;
    }
  }
  catalog::v1::HealthCheck& alive = *change.add_checks();
  alive.set_id(kSerfHealth);
  alive.set_name("Serf Health Status");
  alive.set_status(catalog::v1::HEALTH_STATUS_PASSING);
  alive.set_output("Agent alive and reachable");
  return change;
}

catalog::v1::HealthCheck MakeCheckRecord(const LocalCheck& local) {
  const CheckDefinition& definition = local.definition;
  catalog::v1::HealthCheck check;
  check.set_id(definition.id);
  check.set_name(definition.name);
  check.set_notes(definition.notes);
  check.set_status(registry::StatusOf(local.status));
  // Repairing output can triple its size, and one check over the limit would block the whole sync.
  check.set_output(ToUtf8(local.output, registry::kTextOctetsMax));
  check.set_service_id(definition.service_id);
  check.set_type(local.type);
  check.set_interval(DurationText(definition.interval));
  check.set_timeout(DurationText(definition.timeout));
  return check;
}

absl::Status ValidateService(const catalog::v1::Node& node, const ServiceDefinition& service) {
  catalog::v1::Register change;
  *change.mutable_node() = node;
  *change.add_services() = MakeServiceRecord(service);
  return Validate(change, "service", service.id);
}

absl::Status ValidateCheck(const catalog::v1::Node& node, const CheckDefinition& check) {
  catalog::v1::Register change;
  *change.mutable_node() = node;
  LocalCheck local;
  local.definition = check;
  *change.add_checks() = MakeCheckRecord(local);
  return Validate(change, "check", check.id);
}

absl::Status ValidateRegistration(const Config& config) {
  const catalog::v1::Register node = MakeNodeRegistration(config, config.node_id);
  RETURN_IF_ERROR(Validate(node, "node", config.node_name));
  for (const ServiceDefinition& service : config.services) {
    RETURN_IF_ERROR(ValidateService(node.node(), service));
    for (const CheckDefinition& check : service.checks) {
      RETURN_IF_ERROR(ValidateCheck(node.node(), check));
    }
  }
  for (const CheckDefinition& check : config.checks) {
    RETURN_IF_ERROR(ValidateCheck(node.node(), check));
  }
  return absl::OkStatus();
}

const registry::NodeEntry* FindOwnNode(const registry::Snapshot& catalog,
                                       const catalog::v1::Register& node) {
  return catalog.FindNode(registry::LowerCase(node.node().name()));
}

bool NameServerService(const registry::Snapshot& catalog, catalog::v1::Register& node) {
  if (node.services().empty()) return false;
  catalog::v1::Service& server = *node.mutable_services(0);
  server.set_name(registry::ServerServiceName(catalog));
  const registry::Service* const there = acl::FindService(FindOwnNode(catalog, node), server.id());
  return there != nullptr && there->name != server.name();
}

std::set<RecordKey> ListRecords(const catalog::v1::Register& node, const LocalState& state,
                                const registry::NodeEntry* entry) {
  std::set<RecordKey> keys = {RecordKey::Node()};
  for (const auto& service : node.services()) keys.insert(RecordKey::Service(service.id()));
  for (const auto& check : node.checks()) keys.insert(RecordKey::Check(check.id()));
  for (const auto& [id, service] : state.services) keys.insert(RecordKey::Service(id));
  for (const auto& [id, check] : state.checks) keys.insert(RecordKey::Check(id));
  if (entry == nullptr) return keys;
  for (const auto& service : entry->services) keys.insert(RecordKey::Service(service->id.str()));
  for (const auto& check : entry->checks) keys.insert(RecordKey::Check(check->id));
  return keys;
}

bool IsInCatalog(const registry::NodeEntry* entry, const RecordKey& key) {
  if (key.kind == RecordKey::Kind::kService) return acl::FindService(entry, key.id) != nullptr;
  if (key.kind == RecordKey::Kind::kCheck) return acl::FindCheck(entry, key.id) != nullptr;
  return entry != nullptr;
}

bool Differs(const RecordKey& key, const catalog::v1::Register& node, const LocalState& state,
             const registry::NodeEntry* entry) {
  if (key.kind == RecordKey::Kind::kService) {
    return ServiceDiffers(key, node, state, acl::FindService(entry, key.id));
  }
  if (key.kind == RecordKey::Kind::kCheck) {
    return CheckDiffers(key, node, state, acl::FindCheck(entry, key.id));
  }
  if (entry != nullptr && node.node().id().empty() && !entry->node->id.empty()) return false;
  return entry == nullptr ||
         !SameContent(*entry->node, *registry::MakeNode(node.node(), node.node().datacenter()));
}

std::set<RecordKey> FindWrongMaintenance(const registry::NodeEntry& entry,
                                         const LocalState& state) {
  std::set<RecordKey> wrong;
  const auto compare = [&](const std::string& service_id) {
    const RecordKey key = RecordKey::Check(MaintenanceCheckId(service_id));
    const bool is_wanted = state.FindCheckLike(key.id) != nullptr;
    if (IsInCatalog(&entry, key) != is_wanted && (is_wanted || state.is_complete))
      wrong.insert(key);
  };
  compare("");
  for (const auto& service : entry.services) compare(service->id.str());
  return wrong;
}

}  // namespace pharos::agent
