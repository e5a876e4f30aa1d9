#include "agent/local/maintenance.h"

#include <utility>
#include <vector>

namespace pharos::agent {

void Maintenance::Load() {
  for (const KeptRegistration& kept : store_.Load(Kept::kMaintenance, &damaged_)) {
    remembered_[kept.id] = {kept.body, clock_.Monotonic()};
  }
  OnServiceAdded("");
}

const LocalCheck& Maintenance::AddCheck(const std::string& service_id, const std::string& reason) {
  LocalCheck check = MakeMaintenanceCheck(service_id, reason);
  check.critical_since = clock_.Monotonic();
  return state_.SetCheck(std::move(check));
}

const LocalCheck* Maintenance::Resume(const std::string& service_id) {
  if (remembered_.contains(service_id)) ForgetOld();
  const auto past = remembered_.extract(service_id);
  return past.empty() ? nullptr : &AddCheck(service_id, past.mapped().reason);
}

void Maintenance::ResumeAll() {
  std::erase_if(remembered_, [this](const auto& past) {
    if (state_.FindService(past.first) == nullptr) return false;
    AddCheck(past.first, past.second.reason);
    return true;
  });
}

void Maintenance::Enter(const std::string& service_id, const std::string& reason) {
  store_.Put(Kept::kMaintenance, service_id, AddCheck(service_id, reason).definition.notes);
}

void Maintenance::Suspend(const std::string& service_id) {
  const auto check = state_.checks.find(MaintenanceCheckId(service_id));
  if (check == state_.checks.end()) return;
  ForgetOld();
  if (remembered_.size() >= kRememberedMax) return;
  remembered_[service_id] = {check->second.definition.notes, clock_.Monotonic()};
  // Its file stays in the data directory, in case the agent restarts as well.
  state_.EraseCheck(MaintenanceCheckId(service_id));
}

void Maintenance::OnServiceAdded(const std::string& service_id) {
  if (damaged_.empty() || damaged_.erase(Store::FileName(service_id)) == 0) return;
  const std::string reason = "The stored reason for this maintenance was damaged";
  store_.Put(Kept::kMaintenance, service_id, reason);
  remembered_[service_id] = {reason, clock_.Monotonic()};
}

void Maintenance::Forget(const std::string& service_id) {
  if (remembered_.erase(service_id) == 0) return;
  store_.Remove(Kept::kMaintenance, service_id);
}

void Maintenance::ForgetOld() {
  if (store_.has_unread()) return;  // The services may be among those files.
  std::vector<std::string> old;
  for (const auto& [id, past] : remembered_) {
    if (clock_.Monotonic() - past.since > kRememberedFor) old.push_back(id);
  }
  for (const std::string& id : old) Forget(id);
}

}  // namespace pharos::agent
