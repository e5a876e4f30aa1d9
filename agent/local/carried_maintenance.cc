#include "agent/local/carried_maintenance.h"

#include <string_view>
#include <utility>

#include "base/ip_address.h"
#include "base/utf8.h"
#include "registry/records.h"
#include "rpc/holder_address.h"
#include "rpc/validate.h"

namespace pharos::agent {
namespace {

// At a fallback agent, the maintenance of the preferred agent's node is that of the instance. The
// prefix is stored with the reason, so it is recognized after a restart and by other holders.
constexpr std::string_view kNodePrefix = "Its node is in maintenance: ";

// An agent of 0.6.0 may put "The container at ADDRESS is in maintenance: " before a reason.
std::string_view WithoutContainer(std::string_view reason) {
  constexpr std::string_view kPrefix = "The container at ", kSuffix = " is in maintenance: ";
  if (!reason.starts_with(kPrefix)) return reason;
  const std::string_view rest = reason.substr(kPrefix.size());
  const size_t end = rest.find(kSuffix);
  if (end == std::string_view::npos || !IpAddress::Parse(rest.substr(0, end))) return reason;
  return rest.substr(end + kSuffix.size());
}

// The same at every agent.
std::string PortableId(const discovery::v1::InstanceSpec& instance, bool has_default_id) {
  const std::string& id = rpc::IdOf(instance);
  const bool is_default =
      has_default_id || id == rpc::IdAtAddress(instance.service(), instance.address());
  return registry::LowerCase(is_default ? instance.service() : id);
}

std::string ReasonOf(const LocalState& state, const std::string& service_id) {
  const auto check = state.checks.find(MaintenanceCheckId(service_id));
  return check == state.checks.end() ? "" : check->second.definition.notes;
}

}  // namespace

CarriedMaintenance::CarriedMaintenance(const discovery::v1::HoldOpen& open, bool resumed)
    : is_fallback_(open.fallback()) {
  // This agent's own report is older than its state.
  const bool is_own = resumed && open.maintenance().lease_id() == open.lease_id();
  has_report_ = !is_own && !open.maintenance().lease_id().empty();
  for (const discovery::v1::InstanceMaintenance& instance : open.maintenance().instances()) {
    reasons_[instance.id()] = ToUtf8(WithoutContainer(instance.reason()), kReasonBytesMax);
    if (!is_own) not_taken_.insert(instance.id());
  }
}

std::optional<std::string> CarriedMaintenance::Take(const discovery::v1::InstanceSpec& instance,
                                                    bool has_default_id) {
  const std::string id = PortableId(instance, has_default_id);
  if (not_taken_.erase(id) == 0) return std::nullopt;
  const std::string& reason = reasons_.at(id);
  if (!is_fallback_ && reason.starts_with(kNodePrefix)) return std::nullopt;
  return reason;
}

bool CarriedMaintenance::HasArrivedWithout(const discovery::v1::InstanceSpec& instance) const {
  return is_fallback_ && has_report_ && !reasons_.contains(PortableId(instance, false)) &&
         rpc::IdOf(instance) == rpc::IdAtAddress(instance.service(), instance.address());
}

bool CarriedMaintenance::Update(const discovery::v1::InstanceSpec& instance, bool has_default_id,
                                const LocalState& state) {
  std::string reason = ReasonOf(state, rpc::IdOf(instance));
  // A fallback agent's node is not the instance's.
  if (const std::string of_node = ReasonOf(state, "");
      reason.empty() && !of_node.empty() && !is_fallback_) {
    reason = std::string(kNodePrefix) + of_node;
  }
  reason = ToUtf8(reason, kReasonBytesMax);
  const std::string id = PortableId(instance, has_default_id);
  const auto known = reasons_.find(id);
  if (known == reasons_.end() ? reason.empty() : known->second == reason) return false;
  // Makes room by dropping what was brought for an instance that has not been registered.
  if (known == reasons_.end() && reasons_.size() >= rpc::kInstancesPerLeaseMax) {
    if (not_taken_.empty()) return false;
    reasons_.erase(not_taken_.extract(not_taken_.begin()).value());
  }
  reasons_[id] = std::move(reason);
  return true;
}

void CarriedMaintenance::Remove(const discovery::v1::InstanceSpec& instance, bool has_default_id) {
  const auto removed = reasons_.extract(PortableId(instance, has_default_id));
  not_taken_.erase(PortableId(instance, has_default_id));
  // If the instance is added again, this agent's memory decides.
  if (!removed.empty() && !removed.mapped().empty()) has_report_ = false;
}

discovery::v1::MaintenanceState CarriedMaintenance::ToMessage(const std::string& lease_id) const {
  discovery::v1::MaintenanceState message;
  message.set_lease_id(lease_id);
  for (const auto& [id, reason] : reasons_) {
    discovery::v1::InstanceMaintenance& instance = *message.add_instances();
    instance.set_id(id);
    instance.set_reason(reason);
  }
  return message;
}

}  // namespace pharos::agent
