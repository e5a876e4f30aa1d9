#include "cluster/raft/state_size.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "kv/operations.h"
#include "registry/node_entry.h"
#include "registry/records.h"

namespace pharos::cluster {
namespace {

// What each kind of record takes besides its strings, including its share of the indexes.
constexpr uint64_t kKeyOverhead = 96;
constexpr uint64_t kNodeOverhead = 500;
constexpr uint64_t kInstanceOverhead = 300;
constexpr uint64_t kServiceNameOverhead = 300;
constexpr uint64_t kCheckOverhead = 300;
constexpr uint64_t kMessageOverhead = 600;  // Sessions, ACL records, queries and gateways.
constexpr uint64_t kListElementOverhead = 48;

// These take both the catalog's containers and those of messages.
template <typename Tags>
uint64_t TagBytes(const Tags& tags) {
  uint64_t bytes = 0;
  for (const std::string& tag : tags) bytes += kListElementOverhead + tag.size();
  return bytes;
}

template <typename Pairs>
uint64_t PairBytes(const Pairs& pairs) {
  uint64_t bytes = 0;
  for (const auto& pair : pairs) {
    bytes += 2 * kListElementOverhead + pair.first.size() + pair.second.size();
  }
  return bytes;
}

// A record and its message must have the same size, or an unchanged registration would be growth.
// Node metadata is stored twice, the second time as TXT records.
uint64_t RecordBytes(const registry::Node& node) {
  return kNodeOverhead + node.name.size() + 2 * PairBytes(node.meta.get()) +
         PairBytes(node.tagged_addresses.get());
}
uint64_t RecordBytes(const catalog::v1::Node& node) {
  return kNodeOverhead + node.name().size() + 2 * PairBytes(node.meta()) +
         PairBytes(node.tagged_addresses());
}

uint64_t RecordBytes(const registry::Service& service) {
  const registry::ServiceDetails& details = service.details.get();
  return kInstanceOverhead + service.id.size() + service.name.size() +
         TagBytes(service.tags.get()) + PairBytes(service.meta.get()) + details.proxy.size() +
         2 * kListElementOverhead * (details.ports.size() + details.tagged_addresses.size());
}
const std::string& InstanceIdOf(const catalog::v1::Service& service) {
  return service.id().empty() ? service.name() : service.id();
}
uint64_t RecordBytes(const catalog::v1::Service& service) {
  return kInstanceOverhead + InstanceIdOf(service).size() + service.name().size() +
         TagBytes(service.tags()) + PairBytes(service.meta()) + service.proxy().size() +
         2 * kListElementOverhead *
             (static_cast<size_t>(service.ports_size()) + service.tagged_addresses().size());
}

uint64_t RecordBytes(const registry::HealthCheck& check) {
  return kCheckOverhead + check.id.size() + check.name.size() + check.notes->size() +
         check.output->size() + check.definition->size();
}
uint64_t RecordBytes(const catalog::v1::HealthCheck& check) {
  return kCheckOverhead + check.id().size() + check.name().size() + check.notes().size() +
         check.output().size() + check.definition().size();
}

// ACL records, prepared queries and gateways.
template <typename Record>
uint64_t RecordBytes(const Record& record) {
  return kMessageOverhead + record.definition.ByteSizeLong();
}

uint64_t GatewayBytes(const registry::IngressTable& table) {
  uint64_t bytes = 0;
  for (const auto& [name, gateway] : table.gateways) bytes += RecordBytes(gateway);
  return bytes;
}

uint64_t ExcessOver(uint64_t before, uint64_t after) { return after - std::min(before, after); }

// Checks that take an instance out of DNS. There is at most one of each for a node or an instance.
bool IsAgentsOwnCheck(std::string_view id) {
  return id == "serfHealth" || id == "_node_maintenance" || id.starts_with("_service_maintenance:");
}

// `node` is null if the catalog does not have it.
uint64_t RecordGrowth(const catalog::v1::Service& service, const registry::NodeEntry* node) {
  const auto* const known = node == nullptr ? nullptr : node->FindService(InstanceIdOf(service));
  return known == nullptr ? RecordBytes(service) + kServiceNameOverhead
                          : ExcessOver(RecordBytes(**known), RecordBytes(service));
}
uint64_t RecordGrowth(const catalog::v1::HealthCheck& check, const registry::NodeEntry* node) {
  const bool exists = node != nullptr && node->FindCheck(check.id()) != nullptr;
  return exists || IsAgentsOwnCheck(check.id()) ? 0 : RecordBytes(check);
}

uint64_t RegistrationGrowth(const catalog::v1::Register& change,
                            const registry::Snapshot& catalog) {
  const registry::NodeEntry* const node =
      catalog.FindNode(registry::LowerCase(change.node().name()));
  uint64_t bytes = node == nullptr ? RecordBytes(change.node()) : 0;
  for (const auto& service : change.services()) bytes += RecordGrowth(service, node);
  for (const auto& check : change.checks()) bytes += RecordGrowth(check, node);
  return bytes;
}

bool CreatesRecord(const catalog::v1::Command& command, const registry::Snapshot& catalog) {
  const acl::v1::Change& change = command.acl();
  return command.set_prepared_query().create() || change.set_policy().create() ||
         change.set_role().create() || change.set_token().create() ||
         change.set_binding_rule().create() ||
         (change.has_set_auth_method() &&
          catalog.acl().FindAuthMethod(change.set_auth_method().name()) == nullptr) ||
         (command.has_set_ingress_gateway() &&
          !catalog.ingress().gateways.contains(
              registry::LowerCase(command.set_ingress_gateway().name())));
}

bool RevokesPermission(const catalog::v1::Command& command) {
  const acl::v1::Change& change = command.acl();
  return change.has_delete_token() || change.has_delete_policy() || change.has_delete_role();
}

uint64_t OperationGrowth(const kv::v1::Operation& operation, const registry::Snapshot& catalog,
                         const kv::Store& keys) {
  using kv::v1::Operation;
  const Operation::Verb verb = operation.verb();
  if (verb != Operation::VERB_SET && verb != Operation::VERB_CAS && verb != Operation::VERB_LOCK &&
      verb != Operation::VERB_UNLOCK) {
    return 0;
  }
  if (operation.target() != Operation::TARGET_KEY) {
    return RegistrationGrowth(operation.record(), catalog);
  }
  const kv::Entry* const known = keys.keys.Find(operation.key());
  const uint64_t bytes = operation.key().size() + operation.value().size();
  return known == nullptr ? kKeyOverhead + bytes : ExcessOver(known->bytes(), bytes);
}

}  // namespace

uint64_t KeyStoreBytes(const kv::Store& keys) {
  return keys.keys.bytes() + keys.locks.bytes() + keys.internal.bytes() + keys.session_bytes +
         kKeyOverhead * (keys.keys.size() + keys.locks.size() + keys.internal.size()) +
         kMessageOverhead * keys.sessions.size();
}

uint64_t CatalogSize::Update(const registry::Snapshot& catalog) {
  const auto count = [this](const auto* was, const auto* is) {
    if (is != nullptr) record_bytes_ += RecordBytes(*is);
    if (was != nullptr) record_bytes_ -= RecordBytes(*was);
  };
  const auto count_named = [&](const std::string&, const auto* was, const auto* is) {
    count(was, is);
  };
  const registry::NodeEntry none;
  catalog.ForEachChangedNode(catalog_, [&](const std::string&, const registry::NodeEntry* before,
                                           const registry::NodeEntry* after) {
    const registry::NodeEntry& was = before == nullptr ? none : *before;
    const registry::NodeEntry& is = after == nullptr ? none : *after;
    count(was.node.get(), is.node.get());
    registry::ForEachChanged(was.services, is.services, count);
    registry::ForEachChanged(was.checks, is.checks, count);
  });
  catalog.ForEachChangedQuery(catalog_, count_named);
  catalog.acl().ForEachChanged(catalog_.acl(), count_named);
  if (&catalog.ingress() != &catalog_.ingress()) {
    record_bytes_ += GatewayBytes(catalog.ingress()) - GatewayBytes(catalog_.ingress());
  }
  catalog_ = catalog;
  return record_bytes_ + kServiceNameOverhead * catalog.service_count();
}

uint64_t GrowthBytes(const catalog::v1::Command& command, const registry::Snapshot& catalog) {
  if (command.has_register_()) return RegistrationGrowth(command.register_(), catalog);
  if (CreatesRecord(command, catalog)) return kMessageOverhead + command.ByteSizeLong();
  // ACL replication sends revocations in one batch with new records.
  if (std::ranges::any_of(command.batch().commands(), RevokesPermission)) return 0;
  uint64_t bytes = 0;
  for (const auto& single : command.batch().commands()) bytes += GrowthBytes(single, catalog);
  return bytes;
}

uint64_t GrowthBytes(const kv::v1::Request& request, const registry::Snapshot& catalog,
                     const kv::Store& keys) {
  if (request.has_create_session()) return kMessageOverhead + request.ByteSizeLong();
  uint64_t bytes = 0;
  for (const kv::v1::Operation& operation : request.transaction().operations()) {
    bytes += OperationGrowth(operation, catalog, keys);
  }
  return bytes;
}

void DropGrowth(catalog::v1::Batch& batch, const registry::NodeEntry& node) {
  const auto drop = [](auto& records, const auto& is_dropped) {
    records.erase(std::remove_if(records.begin(), records.end(), is_dropped), records.end());
  };
  const auto grows = [&node](const auto& record) { return RecordGrowth(record, &node) > 0; };
  for (catalog::v1::Command& single : *batch.mutable_commands()) {
    if (!single.has_register_()) continue;
    drop(*single.mutable_register_()->mutable_services(), grows);
    drop(*single.mutable_register_()->mutable_checks(), [&](const catalog::v1::HealthCheck& check) {
      return grows(check) ||
             (!check.service_id().empty() && node.FindService(check.service_id()) == nullptr);
    });
  }
}

}  // namespace pharos::cluster
