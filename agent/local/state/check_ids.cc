#include "agent/local/state/check_ids.h"

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "agent/local/state/registration.h"
#include "base/log/log.h"
#include "base/status_macros.h"
#include "base/text/text.h"
#include "config/names.h"
#include "registry/records/records.h"

namespace pharos::agent {
namespace {

std::string OwnerText(const std::string& service_id) {
  return service_id.empty() ? "the node" : absl::StrFormat("service \"%s\"", service_id);
}

}  // namespace

std::string SeparateCheckId(const CheckDefinition& check) {
  return absl::StrCat(check.id, ":", check.service_id.empty() ? "node" : check.service_id);
}

std::string FreeCheckId(const CheckDefinition& check,
                        const std::function<const std::string*(const std::string&)>& owner_of) {
  std::string own = SeparateCheckId(check);
  const std::string* const after = owner_of(own);
  if (after != nullptr && *after == check.service_id) return own;
  const std::string* const before = owner_of(check.id);
  if (before == nullptr || *before == check.service_id) return check.id;
  std::string free = own;
  for (int i = 2; owner_of(free) != nullptr; ++i) free = absl::StrCat(own, ":", i);
  return free;
}

void CheckIds::Take(const std::string& id, const std::string& service_id) {
  owners_[registry::LowerCase(id)] = service_id;
}

void CheckIds::KeepApart(CheckDefinition& check) {
  const std::string id = FreeCheckId(check, [this](const std::string& wanted) {
    const auto owner = owners_.find(registry::LowerCase(wanted));
    return owner == owners_.end() ? nullptr : &owner->second;
  });
  if (id != check.id) LogKeptApart(check, id);
  check.id = id;
  Take(id, check.service_id);
}

void LogKeptApart(const CheckDefinition& check, const std::string& id) {
  PHAROS_LOG(
      kWarn, "agent",
      "A check for %s was renamed to \"%s\" because another check on this node has the ID \"%s\"",
      OwnerText(check.service_id), id, check.id);
}

absl::Status ValidateId(std::string_view what, std::string_view id) {
  if (!HasControls(id)) return absl::OkStatus();
  return absl::InvalidArgumentError(absl::StrFormat(
      "%s is \"%s\"; expected a string without control characters", what, EscapeControls(id)));
}

absl::Status IdTaken(const LocalCheck& there, const CheckDefinition& check) {
  return absl::InvalidArgumentError(absl::StrFormat(
      "CheckID \"%s\" is already used by a check for %s; the check for %s needs an ID that is "
      "unique on this node",
      check.id, OwnerText(there.definition.service_id), OwnerText(check.service_id)));
}

absl::Status CheckOwner(const LocalState& state, const CheckDefinition& check) {
  const LocalCheck* const there = state.FindCheckLike(check.id);
  if (there == nullptr || there->definition.service_id == check.service_id) return absl::OkStatus();
  return IdTaken(*there, check);
}

absl::Status TakeCheckIds(const LocalState& state, const catalog::v1::Node& node,
                          ServiceDefinition& service) {
  RETURN_IF_ERROR(ValidateId("Service ID", service.id));
  RETURN_IF_ERROR(ValidateId("Service name", service.name));
  RETURN_IF_ERROR(ValidateService(node, service));
  const auto owner_of = [&state](const std::string& id) {
    const LocalCheck* const check = state.FindCheckLike(id);
    return check == nullptr ? nullptr : &check->definition.service_id;
  };
  for (CheckDefinition& check : service.checks) {
    RETURN_IF_ERROR(ValidateId("CheckID", check.id));
    RETURN_IF_ERROR(ValidateCheck(node, check));
    if (check.ttl > absl::ZeroDuration()) {
      // Who tells it goes by the id.
      RETURN_IF_ERROR(CheckOwner(state, check));
      continue;
    }
    const std::string id = FreeCheckId(check, owner_of);
    if (id != check.id) LogKeptApart(check, id);
    check.id = id;
  }
  return absl::OkStatus();
}

}  // namespace pharos::agent
