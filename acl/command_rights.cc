// Which rights a change of the catalog takes.

#include <algorithm>
#include <string>

#include "absl/strings/match.h"
#include "acl/access_control.h"
#include "base/status_macros.h"
#include "registry/make_records.h"
#include "registry/records/records.h"
#include "registry/snapshot/config_entry.h"

namespace pharos::acl {
namespace {

using catalog::v1::Command;
using registry::LowerCase;
using registry::NodeEntry;
using registry::Snapshot;

class Holders {
 public:
  explicit Holders(const std::vector<std::shared_ptr<const Authorizer>>& holders)
      : holders_(holders) {}

  absl::Status Check(Resource resource, std::string_view name, Level level = Level::kWrite) const {
    const auto may = [&](const auto& holder) { return holder->May(resource, level, name); };
    if (std::ranges::any_of(holders_, may)) return absl::OkStatus();
    return Denied(holders_.front()->accessor_id(), resource, level, name);
  }

 private:
  const std::vector<std::shared_ptr<const Authorizer>>& holders_;
};

// The catalog ignores the letter case of names and rules do not, so both spellings are checked.
absl::Status CheckNode(const Holders& holders, const std::string& node, const NodeEntry* entry) {
  RETURN_IF_ERROR(holders.Check(Resource::kNode, node));
  return entry == nullptr ? absl::OkStatus() : holders.Check(Resource::kNode, entry->node->name);
}

// `before` is the check that has the id now; null: none has.
absl::Status CheckHealthCheck(const Holders& holders, const std::string& node,
                              const NodeEntry* entry, const std::string& service_id,
                              const registry::HealthCheck* before) {
  const auto check_owner = [&](const std::string& id) {
    if (id.empty()) return CheckNode(holders, node, entry);
    // A service that is not there yet comes with the check, or the change is refused anyway.
    const registry::Service* const service = FindService(entry, id);
    return service == nullptr ? absl::OkStatus()
                              : holders.Check(Resource::kService, service->name.str());
  };
  if (before == nullptr) return check_owner(service_id);
  const std::string owner(before->service_id.get());
  // A node's agent reports the results of its checks, also after a service's token has ended.
  if (!CheckNode(holders, node, entry).ok()) RETURN_IF_ERROR(check_owner(owner));
  return absl::EqualsIgnoreCase(owner, service_id) ? absl::OkStatus() : check_owner(service_id);
}

absl::Status CheckRegister(const Holders& holders, const Snapshot& catalog,
                           const catalog::v1::Register& change) {
  const std::string& node = change.node().name();
  const NodeEntry* const entry = catalog.FindNode(LowerCase(node));
  const bool changes_node =
      entry == nullptr ||
      (!change.skip_node_update() &&
       !SameContent(*entry->node, *registry::MakeNode(change.node(), catalog.datacenter())));
  if (changes_node) RETURN_IF_ERROR(CheckNode(holders, node, entry));
  for (const catalog::v1::Service& service : change.services()) {
    for (const std::string& name :
         ServicesWrittenBy(catalog, service.name(), service.proxy_destination())) {
      RETURN_IF_ERROR(holders.Check(Resource::kService, name));
    }
    const std::string& id = service.id().empty() ? service.name() : service.id();
    if (const registry::Service* const before = FindService(entry, id)) {
      RETURN_IF_ERROR(holders.Check(Resource::kService, before->name.str()));
    }
  }
  for (const catalog::v1::HealthCheck& check : change.checks()) {
    const std::string& id = check.id().empty() ? check.name() : check.id();
    RETURN_IF_ERROR(
        CheckHealthCheck(holders, node, entry, check.service_id(), FindCheck(entry, id)));
  }
  return absl::OkStatus();
}

absl::Status CheckDeregister(const Holders& holders, const Snapshot& catalog,
                             const catalog::v1::Deregister& change) {
  const NodeEntry* const entry = catalog.FindNode(LowerCase(change.node()));
  absl::Status owns_node = CheckNode(holders, change.node(), entry);
  if (owns_node.ok()) return owns_node;
  const auto check_owner = [&](std::string_view service_id) {
    const registry::Service* const service = FindService(entry, service_id);
    return service == nullptr ? owns_node : holders.Check(Resource::kService, service->name.str());
  };
  // A command may name a service and a check of another, and removes both.
  const registry::HealthCheck* const check = FindCheck(entry, change.check_id());
  if (check != nullptr) RETURN_IF_ERROR(check_owner(check->service_id.get()));
  return check != nullptr && change.service_id().empty() ? absl::OkStatus()
                                                         : check_owner(change.service_id());
}

// One without a name is found by its id alone, and who knows that may delete it.
absl::Status CheckQuery(const Holders& holders, const Snapshot& catalog, const std::string& id,
                        const catalog::v1::PreparedQuery* after) {
  const registry::PreparedQuery* const before = catalog.FindQueryById(LowerCase(id));
  if (before != nullptr && !before->definition.name().empty()) {
    RETURN_IF_ERROR(holders.Check(Resource::kQuery, before->definition.name()));
  }
  return after == nullptr ? absl::OkStatus() : holders.Check(Resource::kQuery, after->name());
}

// Checks the name as it is given, and as its instances and its entries spell it.
absl::Status CheckSteeredName(const Holders& holders, const Snapshot& catalog,
                              const std::string& name, Level level) {
  std::vector<std::string> spellings = ServicesWrittenBy(catalog, name, "");
  for (const registry::EntryKind kind : registry::kSteeringKinds) {
    if (const registry::ConfigEntry* const entry = catalog.entries().Find(kind, LowerCase(name)))
      spellings.push_back(entry->name());
  }
  for (const std::string& spelling : spellings) {
    RETURN_IF_ERROR(holders.Check(Resource::kService, spelling, level));
  }
  return absl::OkStatus();
}

absl::Status CheckSteeringChange(const Holders& holders, const Snapshot& catalog,
                                 const registry::EntryChange& change) {
  RETURN_IF_ERROR(CheckSteeredName(holders, catalog, change.name, Level::kWrite));
  if (!change.definition) return absl::OkStatus();
  for (const std::string& target : registry::ReferredServices(*change.definition)) {
    RETURN_IF_ERROR(CheckSteeredName(holders, catalog, target, Level::kRead));
  }
  return absl::OkStatus();
}

absl::Status CheckOne(const Holders& holders, const Snapshot& catalog, const Command& change) {
  switch (change.change_case()) {
    case Command::kRegister:
      return CheckRegister(holders, catalog, change.register_());
    case Command::kDeregister:
      return CheckDeregister(holders, catalog, change.deregister());
    case Command::kSetPreparedQuery:
      return CheckQuery(holders, catalog, change.set_prepared_query().query().id(),
                        &change.set_prepared_query().query());
    case Command::kDeletePreparedQuery:
      return CheckQuery(holders, catalog, change.delete_prepared_query().id(), nullptr);
    case Command::kSetIngressGateway:
    case Command::kDeleteIngressGateway:
      return holders.Check(Resource::kOperator, "");
    case Command::kSetEntry:
    case Command::kDeleteEntry:
      if (const auto entry = registry::EntryChangeOf(change))
        return CheckSteeringChange(holders, catalog, *entry);
      break;
    case Command::kAcl:
      // The first token has nobody to allow it; whether it may be made is the catalog's to say.
      if (change.acl().has_bootstrap() && !change.acl().bootstrap().configured()) {
        return absl::OkStatus();
      }
      return holders.Check(Resource::kAcl, "");
    case Command::kBatch:
    case Command::CHANGE_NOT_SET:
      break;
  }
  return absl::InvalidArgumentError("this version does not support this type of change");
}

}  // namespace

const registry::Service* FindService(const NodeEntry* entry, std::string_view id) {
  const auto* const found = entry == nullptr ? nullptr : entry->FindService(id);
  return found == nullptr ? nullptr : found->get();
}

const registry::HealthCheck* FindCheck(const NodeEntry* entry, std::string_view id) {
  const auto* const found = entry == nullptr ? nullptr : entry->FindCheck(id);
  return found == nullptr ? nullptr : found->get();
}

std::vector<std::string> ServicesWrittenBy(const Snapshot& catalog, const std::string& name,
                                           const std::string& proxy_destination) {
  std::vector<std::string> names;
  const auto add = [&](const std::string& given) {
    names.push_back(given);
    const registry::ServiceEntry* const known = catalog.FindService(LowerCase(given));
    if (known == nullptr || known->instances.empty()) return;
    names.push_back((*known->instances.begin())->service->name.str());
  };
  add(name);
  if (!proxy_destination.empty()) add(proxy_destination);
  return names;
}

absl::Status CheckRights(const Snapshot& catalog,
                         const std::vector<std::shared_ptr<const Authorizer>>& holders,
                         const Command& change) {
  const Holders all(holders);
  if (!change.has_batch()) return CheckOne(all, catalog, change);
  for (const Command& single : change.batch().commands()) {
    RETURN_IF_ERROR(CheckOne(all, catalog, single));
  }
  return absl::OkStatus();
}

}  // namespace pharos::acl
