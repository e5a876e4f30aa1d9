#include "rpc/calls/steered_service.h"

#include "absl/strings/str_format.h"
#include "rpc/requests/errors.h"

namespace pharos::rpc {

SteeredService FindSteered(const SteeredName& name,
                           absl::FunctionRef<bool(const registry::Instance&)> accepts,
                           ReadAccess& caller, const Catalogs& catalogs, SteeringInputs& inputs) {
  const auto access_in = [&](std::string_view datacenter) -> const http::Access& {
    return *caller.In(catalogs.SubjectDatacenter(datacenter), catalogs.own());
  };
  const registry::SteeringQuestion question = {
      .datacenter = name.datacenter.empty() ? catalogs.own().datacenter() : name.datacenter,
      .service = name.service,
      .has_tag = name.has_tag};
  const registry::SteeringView view = {
      .own = catalogs.own(),
      .remote = catalogs.remote(),
      .include = name.include,
      .may_read =
          [&](std::string_view datacenter, const std::string& service) {
            return access_in(datacenter).SeesService(service);
          },
      .accepts =
          [&](std::string_view datacenter, const registry::Instance& instance) {
            return accepts(instance) && access_in(datacenter).Sees(instance);
          }};
  SteeredService found = {registry::ListSteered(question, view), absl::OkStatus()};
  const auto subject_of = [&catalogs](std::string_view datacenter, std::string_view service) {
    return Subject{catalogs.SubjectDatacenter(datacenter), registry::Topic::Service(service)};
  };
  for (const auto& [datacenter, service] : found.inputs)
    inputs.subjects.insert(subject_of(datacenter, service));
  for (const registry::SteeredTarget& target : found.steering.targets) {
    const bool is_missing = target.fault == registry::TargetFault::kPending;
    if (is_missing) inputs.missing.insert(subject_of(target.datacenter, target.service));
    if (found.steering.shares.empty() &&
        (is_missing || target.fault == registry::TargetFault::kUnreachable)) {
      found.status.Update(absl::UnavailableError(
          absl::StrFormat("service \"%s\" leads to datacenter \"%s\", which cannot be reached",
                          Excerpt(name.service), Excerpt(std::string(target.datacenter)))));
    }
  }
  return found;
}

bool IsSteered(const registry::Snapshot& snapshot, const std::string& lower_service) {
  const registry::ServiceSlot* const slot = snapshot.FindSlot(lower_service);
  return slot != nullptr && slot->is_steered;
}

}  // namespace pharos::rpc
