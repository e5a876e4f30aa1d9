// Which rights a change of the catalog takes.

#include <algorithm>
#include <string>

#include "absl/strings/match.h"
#include "base/status_macros.h"
#include "registry/acl/access_control.h"
#include "registry/make_records.h"
#include "registry/records.h"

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

  bool May(Resource resource, std::string_view name) const {
    return std::any_of(holders_.begin(), holders_.end(), [&](const auto& holder) {
      return holder->May(resource, Level::kWrite, name);
    });
  }
  absl::Status Check(Resource resource, std::string_view name) const {
    if (May(resource, name)) return absl::OkStatus();
    return Denied(holders_.front()->accessor_id(), resource, Level::kWrite, name);
  }

 private:
  const std::vector<std::shared_ptr<const Authorizer>>& holders_;
};

// The service of a node; null: it has none of this id.
const registry::Service* FindService(const NodeEntry* entry, std::string_view id) {
  if (entry == nullptr) return nullptr;
  for (const auto& service : entry->services) {
    if (absl::EqualsIgnoreCase(service->id.str(), absl::string_view(id.data(), id.size()))) {
      return service.get();
    }
  }
  return nullptr;
}

const registry::HealthCheck* FindCheck(const NodeEntry* entry, std::string_view id) {
  if (entry == nullptr) return nullptr;
  for (const auto& check : entry->checks) {
    if (absl::EqualsIgnoreCase(check->id, absl::string_view(id.data(), id.size()))) {
      return check.get();
    }
  }
  return nullptr;
}

// `before` is the check that has the id now; null: none has.
absl::Status CheckHealthCheck(const Holders& holders, const std::string& node,
                              const NodeEntry* entry, const std::string& service_id,
                              const registry::HealthCheck* before) {
  const auto check_owner = [&](const std::string& id) {
    if (id.empty()) return holders.Check(Resource::kNode, node);
    // A service that is not there yet comes with the check, or the change is refused anyway.
    const registry::Service* const service = FindService(entry, id);
    return service == nullptr ? absl::OkStatus()
                              : holders.Check(Resource::kService, service->name.str());
  };
  if (before == nullptr) return check_owner(service_id);
  const std::string owner(before->service_id.get());
  // A node's agent reports the results of its checks, also after a service's token has ended.
  if (!holders.May(Resource::kNode, node)) RETURN_IF_ERROR(check_owner(owner));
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
  if (changes_node) RETURN_IF_ERROR(holders.Check(Resource::kNode, node));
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
  if (holders.May(Resource::kNode, change.node())) return absl::OkStatus();
  const NodeEntry* const entry = catalog.FindNode(LowerCase(change.node()));
  std::string service_id = change.service_id();
  if (service_id.empty()) {
    const registry::HealthCheck* const check = FindCheck(entry, change.check_id());
    if (check != nullptr) service_id = check->service_id.get();
  }
  const registry::Service* const service = FindService(entry, service_id);
  if (service == nullptr) return holders.Check(Resource::kNode, change.node());
  return holders.Check(Resource::kService, service->name.str());
}

// One without a name is found by its id alone, and who knows that may change it.
absl::Status CheckQuery(const Holders& holders, const Snapshot& catalog, const std::string& id,
                        const catalog::v1::PreparedQuery* after) {
  const registry::PreparedQuery* const before = catalog.FindQueryById(LowerCase(id));
  if (before != nullptr && !before->definition.name().empty()) {
    RETURN_IF_ERROR(holders.Check(Resource::kQuery, before->definition.name()));
  }
  if (after == nullptr) return absl::OkStatus();
  if (!after->name().empty()) return holders.Check(Resource::kQuery, after->name());
  const bool bound = !after->session().empty() || after->has_template_();
  return bound && !after->has_template_() ? absl::OkStatus() : holders.Check(Resource::kQuery, "");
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
  return absl::InvalidArgumentError("the change is of no kind that this version knows");
}

}  // namespace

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
