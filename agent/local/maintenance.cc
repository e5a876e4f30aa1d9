#include "agent/local/maintenance.h"

#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "agent/local/host_networks.h"

namespace pharos::agent {
namespace {

std::optional<Maintenance::Subject> ParseSubject(const std::string& text) {
  nlohmann::json stored = nlohmann::json::parse(text, nullptr, false);
  if (!stored.is_object() || !stored["address"].is_string() || !stored["port"].is_number_unsigned())
    return std::nullopt;
  Maintenance::Subject subject{stored["address"],
                               stored["port"],
                               stored["default_id"] == true,
                               {},
                               stored["neighbors"] == true};
  if (stored["former_id"].is_string()) subject.former_id = stored["former_id"];
  subject.is_drained_again = stored["drained_again"] == true;
  if (stored["host"].is_string()) subject.host = stored["host"].get<std::string>();
  for (const nlohmann::json& container : stored["containers"]) {
    if (container.is_string()) subject.containers.insert(container.get<std::string>());
  }
  return subject;
}

std::string SubjectText(const Maintenance::Subject& subject) {
  nlohmann::json stored = {{"address", subject.address},
                           {"port", subject.port},
                           {"default_id", subject.has_default_id},
                           {"containers", subject.containers},
                           {"neighbors", subject.has_neighbors},
                           {"former_id", subject.former_id},
                           {"drained_again", subject.is_drained_again}};
  if (subject.host) stored["host"] = *subject.host;
  return stored.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

}  // namespace

bool Maintenance::Subject::Includes(const Placement& container) const {
  if (!MayBeOn(container.host)) return false;
  if (containers.empty() || containers.contains(container.own)) return true;
  // A program on the host of the agent's container has a placement only once it reports the node's
  // address as its own. It may have been drained before that.
  return container.own == address && containers.contains("") &&
         !IsUsualContainerAddress(IpAddress::Parse(address).value_or(IpAddress()));
}

bool Maintenance::Subject::Matches(uint32_t given_port, const Placement& placement) const {
  // Neighbors reuse each other's container addresses, so a published port identifies one better.
  if (!has_neighbors && Includes(placement)) return true;
  return port == given_port &&
         (address == placement.host || (address == placement.own && Includes(placement)));
}

void Maintenance::Load() {
  for (const KeptRegistration& kept : store_.Load(Kept::kMaintenance, &damaged_)) {
    remembered_[kept.id] = {kept.body, clock_.Monotonic()};
    if (const auto subject = ParseSubject(kept.subject)) subjects_[kept.id] = *subject;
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
  subjects_.erase(service_id);
  AddCheck(service_id, reason);
  Save(service_id);
}

void Maintenance::Save(const std::string& service_id) {
  const Subject* const subject = SubjectOf(service_id);
  store_.Put(Kept::kMaintenance, service_id, ReasonOf(service_id).value_or(""),
             subject == nullptr ? "" : SubjectText(*subject));
}

void Maintenance::SetSubject(const std::string& service_id, const Subject& subject) {
  if (std::exchange(subjects_[service_id], subject) != subject) Save(service_id);
}

void Maintenance::Rename(const std::string& service_id, const std::string& new_id) {
  if (new_id == service_id || !remembered_.contains(service_id)) return;
  if (!ReasonOf(new_id)) {
    remembered_[new_id] = remembered_.at(service_id);
    subjects_[new_id] = subjects_.at(service_id);
    Save(new_id);
  }
  Forget(service_id);
}

std::optional<std::string> Maintenance::ReasonOf(const std::string& service_id) const {
  const auto check = state_.checks.find(MaintenanceCheckId(service_id));
  if (check != state_.checks.end()) return check->second.definition.notes;
  const auto past = remembered_.find(service_id);
  return past == remembered_.end() ? std::nullopt : std::optional(past->second.reason);
}

const Maintenance::Subject* Maintenance::SubjectOf(const std::string& service_id) const {
  const auto found = subjects_.find(service_id);
  return found == subjects_.end() || !ReasonOf(service_id) ? nullptr : &found->second;
}

std::map<std::string, Maintenance::Subject> Maintenance::DefaultIdsOf(
    const std::string& service_name) const {
  std::map<std::string, Subject> found;
  for (auto each = subjects_.lower_bound(service_name);
       each != subjects_.end() && each->first.starts_with(service_name); ++each) {
    const std::string& id = each->first;
    const bool is_of_service = id == service_name || id.rfind('@') == service_name.size();
    if (is_of_service && each->second.has_default_id && ReasonOf(id)) found.insert(*each);
  }
  return found;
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

std::vector<std::string> Maintenance::RenamedFrom(const std::string& former_id) const {
  std::vector<std::string> ids;
  for (const auto& [id, subject] : DefaultIdsOf(former_id.substr(0, former_id.rfind('@')))) {
    if (subject.former_id == former_id && id != former_id && !subject.is_drained_again)
      ids.push_back(id);
  }
  return ids;
}

void Maintenance::ForgetSubjects() {
  std::erase_if(subjects_, [this](const auto& each) { return !ReasonOf(each.first); });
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
