#include "agent/local/permissions.h"

#include "absl/strings/match.h"
#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/status_macros.h"
#include "registry/records/records.h"
#include "rpc/requests/errors.h"

namespace pharos::agent {
namespace {

using CatalogGuard = Published<registry::Snapshot>::ReadGuard;

}  // namespace

absl::Status Permissions::MayWriteService(const std::string& name) const {
  return access_.Check(acl::Resource::kService, acl::Level::kWrite, name);
}

absl::StatusOr<std::string> Permissions::ResolveId(const std::string& name, bool ends_drain) const {
  constexpr size_t kListedMax = 20;
  std::vector<std::string> ids = local_.leases().FindIds(name);
  if (ids.empty() && ends_drain) return local_.maintenance().FindSuspended(name).value_or(name);
  if (ids.size() <= 1) return ids.empty() ? name : ids.front();
  const size_t count = ids.size();
  ids.resize(std::min(count, kListedMax));
  // An alias starts with the name of its service.
  RETURN_IF_ERROR(
      access_.Check(acl::Resource::kService, acl::Level::kRead, name.substr(0, name.find('@'))));
  return absl::InvalidArgumentError(absl::StrFormat(
      "service ID \"%s\" matches %d instances; expected one of %s%s", rpc::Excerpt(name), count,
      absl::StrJoin(ids, ", "), count > kListedMax ? ", ..." : ""));
}

absl::Status Permissions::MaySetMaintenance(const std::string& service_id) const {
  const Maintenance::Record* const record = local_.maintenance().Find(service_id);
  if (record == nullptr || local_.state().FindService(service_id) != nullptr)
    return MayChange(service_id);
  return record->service.empty() ? MayChange("") : MayWriteService(record->service);
}

absl::Status Permissions::MayChange(const std::string& service_id) const {
  if (access_.everything()) return absl::OkStatus();
  if (service_id.empty())
    return access_.Check(acl::Resource::kNode, acl::Level::kWrite, local_.node_name());
  const LocalState& state = local_.state();
  const auto spellings = state.service_spellings.find(registry::LowerCase(service_id));
  if (spellings != state.service_spellings.end()) {
    for (const std::string& id : spellings->second) {
      RETURN_IF_ERROR(MayWriteService(state.FindService(id)->definition.name));
    }
    return absl::OkStatus();
  }
  const CatalogGuard catalog(local_.catalog().published());
  const registry::Service* const service =
      acl::FindService(catalog->FindNode(registry::LowerCase(local_.node_name())), service_id);
  return service == nullptr ? absl::OkStatus() : MayWriteService(service->name.str());
}

absl::Status Permissions::MayChangeCheck(const std::string& check_id) const {
  const LocalCheck* const check = local_.state().FindCheckLike(check_id);
  return check == nullptr ? absl::OkStatus() : MayChange(check->definition.service_id);
}

// These ids have an owner even while this agent has no such check. LocalAgent protects the others.
absl::Status Permissions::MayTakeCheckId(const std::string& check_id) const {
  if (absl::EqualsIgnoreCase(check_id, "serfHealth") ||
      absl::EqualsIgnoreCase(check_id, MaintenanceCheckId(""))) {
    return MayChange("");
  }
  const std::string owner = check_id.substr(check_id.find(':') + 1);
  return absl::EqualsIgnoreCase(check_id, MaintenanceCheckId(owner)) ? MayChange(owner)
                                                                     : absl::OkStatus();
}

absl::Status Permissions::MayRegister(const ServiceDefinition& service) const {
  if (access_.everything()) return absl::OkStatus();
  const std::vector<std::string> names = acl::ServicesWrittenBy(
      *CatalogGuard(local_.catalog().published()), service.name, service.proxy_destination);
  for (const std::string& name : names) RETURN_IF_ERROR(MayWriteService(name));
  RETURN_IF_ERROR(MayChange(service.id));
  for (const CheckDefinition& check : service.checks) RETURN_IF_ERROR(MayTakeCheckId(check.id));
  return service.sidecar.empty() ? absl::OkStatus() : MayRegister(service.sidecar[0]);
}

absl::Status Permissions::MayRegister(const CheckDefinition& check) const {
  RETURN_IF_ERROR(MayTakeCheckId(check.id));
  return MayChange(check.service_id);
}

}  // namespace pharos::agent
