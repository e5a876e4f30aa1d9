#include "agent/local/registration.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "absl/container/flat_hash_map.h"
#include "absl/strings/str_format.h"
#include "base/go_duration.h"
#include "base/status_macros.h"
#include "base/utf8.h"
#include "base/version.h"
#include "registry/command.h"
#include "registry/make_records.h"
#include "registry/records.h"

namespace pharos::agent {
namespace {

constexpr const char* kServerService = "consul";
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

// The records of a list by id in lower case.
template <typename T>
absl::flat_hash_map<std::string, const T*> ById(const PersistentList<Ref<const T>>& list) {
  absl::flat_hash_map<std::string, const T*> by_id;
  for (const auto& record : list) by_id.emplace(registry::LowerCase(record->id), record.get());
  return by_id;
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

// Copies to `missing` what of `wanted` is not in `there`, and takes what is wanted out of `there`.
template <typename Wanted, typename There>
void TakeWanted(const Wanted& wanted, There& there, Wanted& missing) {
  for (const auto& record : wanted) {
    const auto found = there.find(registry::LowerCase(record.id()));
    if (!IsThere(found == there.end() ? nullptr : found->second, record)) *missing.Add() = record;
    if (found != there.end()) there.erase(found);
  }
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
    server.set_id(kServerService);
    server.set_name(kServerService);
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

catalog::v1::Register MakeRegistration(const catalog::v1::Register& node, const LocalState& state) {
  catalog::v1::Register change = node;
  for (const auto& [id, service] : state.services) {
    *change.add_services() = MakeServiceRecord(service.definition);
  }
  for (const auto& [id, check] : state.checks) *change.add_checks() = MakeCheckRecord(check);
  return change;
}

void KeepWaitingOutputs(const registry::NodeEntry& entry, const LocalState& state,
                        catalog::v1::Register& wanted) {
  if (state.changed_outputs.empty()) return;
  for (catalog::v1::HealthCheck& check : *wanted.mutable_checks()) {
    if (!state.changed_outputs.contains(check.id())) continue;
    const auto* const there = entry.FindCheck(check.id());
    if (there != nullptr && (*there)->status == state.checks.at(check.id()).status) {
      check.set_output((*there)->output.get());
    }
  }
}

std::optional<catalog::v1::Command> MakeSync(const registry::NodeEntry* entry,
                                             const catalog::v1::Register& wanted) {
  static const registry::NodeEntry kNone{};
  const registry::NodeEntry& there = entry == nullptr ? kNone : *entry;
  catalog::v1::Command command;
  catalog::v1::Batch& batch = *command.mutable_batch();
  catalog::v1::Register missing;
  *missing.mutable_node() = wanted.node();
  auto services = ById(there.services);
  auto checks = ById(there.checks);
  // Whether the node is alive is for the leader to say, by what the pool tells it, once it is
  // there.
  google::protobuf::RepeatedPtrField<catalog::v1::HealthCheck> own_checks = wanted.checks();
  if (checks.erase(registry::LowerCase(kSerfHealth)) > 0) {
    const auto judged = [](const auto& check) { return check.id() == kSerfHealth; };
    own_checks.erase(std::remove_if(own_checks.begin(), own_checks.end(), judged),
                     own_checks.end());
  }
  TakeWanted(wanted.services(), services, *missing.mutable_services());
  TakeWanted(own_checks, checks, *missing.mutable_checks());

  for (const auto& [id, service] : services) {
    *batch.add_commands() = registry::DeregisterOf(wanted.node().name(), service->id.str(), "");
  }
  for (const auto& [id, check] : checks) {
    *batch.add_commands() = registry::DeregisterOf(wanted.node().name(), "", check->id);
  }
  const bool same_node =
      entry != nullptr &&
      SameContent(*entry->node, *registry::MakeNode(wanted.node(), wanted.node().datacenter()));
  if (!same_node || missing.services_size() > 0 || missing.checks_size() > 0) {
    *batch.add_commands()->mutable_register_() = std::move(missing);
  }
  if (batch.commands_size() == 0) return std::nullopt;
  return command;
}

catalog::v1::Command MakeMaintenanceSync(const registry::NodeEntry& entry,
                                         const catalog::v1::Node& node, const LocalState& state) {
  catalog::v1::Command command;
  for (const auto& there : entry.checks) {
    const bool is_maintenance = there->id == MaintenanceCheckId(there->service_id.get());
    if (!is_maintenance || state.FindCheckLike(there->id) != nullptr) continue;
    *command.mutable_batch()->add_commands() = registry::DeregisterOf(node.name(), "", there->id);
  }
  const auto checks = ById(entry.checks);
  for (const auto& service : entry.services) {
    const LocalCheck* const check = state.FindCheckLike(MaintenanceCheckId(service->id.str()));
    if (check == nullptr || checks.contains(registry::LowerCase(check->definition.id))) continue;
    catalog::v1::Register& begun = *command.mutable_batch()->add_commands()->mutable_register_();
    *begun.mutable_node() = node;
    *begun.add_checks() = MakeCheckRecord(*check);
  }
  return command;
}

std::optional<std::string> FindChangedHeld(const registry::NodeEntry& entry,
                                           const LocalState& state, uint64_t index) {
  // By way of the lease's check, which is found in whatever case the id was written.
  const auto lease_of = [&state](const std::string& check_id) {
    const LocalCheck* const check = state.FindCheckLike(check_id);
    return check != nullptr && check->source == Source::kLease ? check : nullptr;
  };
  for (const auto& there : entry.services) {
    if (there->modify_index <= index) continue;
    const LocalCheck* const lease = lease_of(LeaseCheckId(there->id.str()));
    const LocalService* const held =
        lease == nullptr ? nullptr : state.FindService(lease->definition.service_id);
    if (held != nullptr && !IsThere(there.get(), MakeServiceRecord(held->definition))) {
      return held->definition.id;
    }
  }
  for (const auto& there : entry.checks) {
    if (there->modify_index <= index) continue;
    const LocalCheck* const lease = lease_of(there->id);
    if (lease != nullptr && lease->status != there->status) return lease->definition.service_id;
  }
  return std::nullopt;
}

}  // namespace pharos::agent
