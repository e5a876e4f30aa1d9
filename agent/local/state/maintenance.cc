#include "agent/local/state/maintenance.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "base/log/log.h"
#include "registry/command.h"
#include "rpc/requests/default_id.h"

namespace pharos::agent {
namespace {

// Version 0.6.0 stored the containers that a default ID stood for. Returns their IDs by address.
std::vector<std::string> EarlierContainerIds(const std::string& id, nlohmann::json& subject) {
  std::vector<std::string> ids;
  if (subject["default_id"] != true || !subject["port"].is_number_unsigned()) return ids;
  const std::string host = subject["host"].is_string() ? subject["host"] : "";
  for (const nlohmann::json& own : subject["containers"]) {
    if (own.is_string() && !own.get<std::string>().empty())
      ids.push_back(rpc::IdOnBridge(id.substr(0, id.rfind('@')), subject["port"], own, host));
  }
  return ids;
}

}  // namespace

std::map<std::string, std::string> Maintenance::Load() {
  std::map<std::string, std::string> node_reasons;
  // An ID has both files only after a crash, or after version 0.6.0 has run. The drain wins.
  for (const Kept kind : {Kept::kMaintenance, Kept::kMaintenanceEnd}) {
    const bool drains = kind == Kept::kMaintenance;
    for (const KeptRegistration& kept : store_.Load(kind, drains ? &damaged_ : nullptr)) {
      if (entries_.contains(kept.id)) continue;
      nlohmann::json subject = nlohmann::json::parse(kept.subject, nullptr, false);
      if (!subject.is_object()) subject = nlohmann::json::object();
      Record record;
      if (drains) record.reason = MakeMaintenanceCheck(kept.id, kept.body).definition.notes;
      if (subject["service"].is_string()) record.service = subject["service"];
      for (const nlohmann::json& alias : subject["aliases"]) {
        if (alias.is_string()) record.aliases.push_back(alias);
      }
      if (subject["time_ms"].is_number_unsigned()) {
        record.time_ms = subject["time_ms"];
        entries_[kept.id] = {record, clock_.Monotonic()};
      } else if (!kept.id.empty() && kept.body.starts_with(kNodeMaintenancePrefix)) {
        node_reasons[kept.id] = kept.body;
        Forget(kept.id);
      } else {
        Merge(kept.id, record);
        record.aliases = {kept.id};
        for (const std::string& id : EarlierContainerIds(kept.id, subject)) Merge(id, record);
      }
    }
  }
  OnServiceAdded("");
  return node_reasons;
}

bool Maintenance::IsOld(const Entry& entry) const {
  // Its service may be among the files that could not be read.
  return entry.gone_since && clock_.Monotonic() - *entry.gone_since > kRememberedFor &&
         !store_.has_unread();
}

const Maintenance::Record* Maintenance::Find(const std::string& id) const {
  const auto found = entries_.find(id);
  return found == entries_.end() || IsOld(found->second) ? nullptr : &found->second.record;
}

std::optional<std::string> Maintenance::FindSuspended(const std::string& alias) const {
  std::optional<std::string> found;
  uint64_t latest_ms = 0;
  for (const auto& [id, entry] : entries_) {
    const Record& record = entry.record;
    if (entry.gone_since && !IsOld(entry) && !record.reason.empty() && record.time_ms > latest_ms &&
        std::ranges::count(record.aliases, alias) > 0) {
      found = id;
      latest_ms = record.time_ms;
    }
  }
  return found;
}

uint64_t Maintenance::NextTime(const std::string& id) const {
  const Record* const known = Find(id);
  const auto now =
      static_cast<uint64_t>(std::max<int64_t>(absl::ToUnixMillis(clock_.Now().date()), 1));
  return known == nullptr ? now : std::max(now, known->time_ms + 1);
}

void Maintenance::Set(const std::string& id, Record record) {
  const bool drains = !record.reason.empty();
  const Kept kind = drains ? Kept::kMaintenance : Kept::kMaintenanceEnd;
  const nlohmann::json subject = {
      {"time_ms", record.time_ms}, {"service", record.service}, {"aliases", record.aliases}};
  store_.Put(kind, id, record.reason,
             subject.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  store_.Remove(drains ? Kept::kMaintenanceEnd : Kept::kMaintenance, id);
  const auto [at, is_new] = entries_.try_emplace(id);
  at->second.record = std::move(record);
  if (is_new || at->second.gone_since) at->second.gone_since = clock_.Monotonic();
}

void Maintenance::Request(const std::string& id, const std::string& reason,
                          const std::vector<std::string>& aliases) {
  const LocalService* const service = state_.FindService(id);
  // Only holders can bring back a drain that has ended.
  if (reason.empty() && (id.empty() || (service != nullptr && service->source != Source::kLease)))
    return Forget(id);
  Record record = Find(id) == nullptr ? Record() : *Find(id);
  if (reason.empty() || record.reason.empty()) record.reason = reason;
  record.time_ms = NextTime(id);
  if (service != nullptr) record.service = service->definition.name;
  if (!aliases.empty()) record.aliases = aliases;
  Set(id, std::move(record));
}

bool Maintenance::Merge(const std::string& id, Record record) {
  if (record.time_ms == 0) record.time_ms = NextTime(id);
  const auto rank = [](const Record& of) { return std::pair(of.time_ms, !of.reason.empty()); };
  if (const Record* const known = Find(id); known != nullptr && rank(*known) >= rank(record))
    return false;
  Set(id, std::move(record));
  return true;
}

void Maintenance::Resume(const std::string& id, const std::string& node_reason) {
  std::string reason = node_reason;
  if (const Record* const record = Find(id)) {
    if (!record->reason.empty()) reason = record->reason;
    entries_.at(id).gone_since.reset();
  } else if (entries_.contains(id)) {
    Forget(id);
  }
  const std::string check_id = MaintenanceCheckId(id);
  const auto shown = state_.checks.find(check_id);
  if (shown != state_.checks.end()) {
    // A request or a file may have registered a check of its own with this ID.
    if (shown->second.type != "maintenance" || shown->second.definition.notes == reason) return;
    state_.EraseCheck(check_id);
    if (reason.empty()) PHAROS_LOG(kInfo, "agent", "Left maintenance mode: %s", check_id);
  }
  if (reason.empty()) return;
  if (check_id.size() > registry::kNameBytesMax) {
    PHAROS_LOG(kWarn, "agent", "Cannot enter maintenance mode, as the ID is too long: %s",
               check_id);
    return;
  }
  LocalCheck check = MakeMaintenanceCheck(id, reason);
  check.critical_since = clock_.Monotonic();
  state_.SetCheck(std::move(check));
  PHAROS_LOG(kInfo, "agent", "Entered maintenance mode: %s", check_id);
}

void Maintenance::ResumeAll() {
  for (auto& [id, entry] : entries_) {
    if (!entry.gone_since || state_.FindService(id) == nullptr) continue;
    entry.gone_since.reset();
    Resume(id);
  }
}

void Maintenance::Suspend(const std::string& id) {
  const auto shown = state_.checks.find(MaintenanceCheckId(id));
  if (shown != state_.checks.end() && shown->second.type == "maintenance")
    state_.EraseCheck(MaintenanceCheckId(id));
  const auto found = entries_.find(id);
  if (found == entries_.end() || found->second.gone_since) return;
  found->second.gone_since = clock_.Monotonic();
  if (entries_.size() > kRememberedMax + state_.services.size()) Forget(id);
}

void Maintenance::OnServiceAdded(const std::string& id) {
  if (damaged_.empty() || damaged_.erase(Store::FileName(id)) == 0) return;
  Set(id, {"The stored reason for this maintenance was damaged", NextTime(id), ""});
}

void Maintenance::Forget(const std::string& id) {
  entries_.erase(id);
  store_.Remove(Kept::kMaintenance, id);
  store_.Remove(Kept::kMaintenanceEnd, id);
}

void Maintenance::ForgetIfSuspended(const std::string& id) {
  const auto found = entries_.find(id);
  if (found != entries_.end() && found->second.gone_since) Forget(id);
}

void Maintenance::ForgetOld() {
  std::vector<std::string> old;
  for (auto& [id, entry] : entries_) {
    if (!entry.gone_since && !id.empty() && state_.FindService(id) == nullptr)
      entry.gone_since = clock_.Monotonic();
    if (IsOld(entry)) old.push_back(id);
  }
  for (const std::string& id : old) Forget(id);
}

}  // namespace pharos::agent
