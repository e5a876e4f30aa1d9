#include "rpc/requests/holder_names.h"

#include "absl/strings/match.h"
#include "base/sockets/ip_address.h"
#include "registry/records/records.h"
#include "rpc/requests/validate.h"

namespace pharos::rpc {
namespace {

bool HasDefaultName(const discovery::v1::InstanceSpec& instance) {
  const std::string &name = IdOf(instance), &service = instance.service();
  if (!name.starts_with(service + "@")) return absl::EqualsIgnoreCase(name, service);
  const std::string address = name.substr(service.size() + 1);
  return address == instance.address() || IpAddress::Parse(address);
}

}  // namespace

const HolderNames::Held* HolderNames::Find(const std::string& name) const {
  const std::string lower = registry::LowerCase(name);
  const auto key = keys_.find(lower);
  const auto found = held_.find(key == keys_.end() ? lower : key->second);
  return found == held_.end() ? nullptr : &found->second;
}

void HolderNames::Add(discovery::v1::InstanceSpec& instance, FactsByKey& facts) {
  Held held = {
      registry::LowerCase(IdOf(instance)), instance.service(), {}, HasDefaultName(instance)};
  // A library that has not reached its first agent knows only its own address.
  const bool has_only_own = place_.is_fallback && place_.host && instance.address() == place_.own &&
                            place_.kind != HolderPlace::Kind::kAgentsHost;
  if (has_only_own) {
    instance.clear_address();
    if (IdOf(instance) == instance.service() + "@" + place_.own) instance.clear_id();
  }
  const Held* known = Find(held.name);
  held.chosen = known != nullptr ? known->chosen : ChooseId(instance, place_);
  if (absl::EqualsIgnoreCase(held.chosen.id, IdOf(instance))) held.chosen.id = IdOf(instance);
  instance.set_id(held.chosen.id);
  const std::string key = registry::LowerCase(held.chosen.id);
  facts[key] = {held.chosen, instance.address().empty() && place_.host, !held_.contains(key)};
  if (instance.address().empty()) {
    // The agent cannot test a remote container's own address, which its first agent may choose.
    const bool keeps_own = has_only_own && !place_.host->empty() && !place_.is_configured;
    instance.set_address(keeps_own ? place_.own : place_.guess());
  }
  if (held_.contains(key)) return;
  added_.push_back(key);
  keys_[held.name] = key;
  if (held.is_default) ++default_names_[registry::LowerCase(held.service)];
  held_[key] = std::move(held);
}

void HolderNames::Remove(const std::string& key) {
  const Held held = std::move(held_.extract(key).mapped());
  keys_.erase(held.name);
  const std::string service = registry::LowerCase(held.service);
  if (held.is_default && --default_names_[service] == 0) default_names_.erase(service);
}

std::string HolderNames::CarriedName(const Held& held) const {
  const std::string service = registry::LowerCase(held.service);
  return held.is_default && default_names_.at(service) == 1 ? service : held.name;
}

void HolderNames::TakeMaintenance(const discovery::v1::HoldOpen& open) {
  const bool is_own = !open.lease_id().empty() && open.maintenance().lease_id() == open.lease_id();
  for (const auto& brought : open.maintenance().instances()) {
    auto& kept = brought_[brought.id()] = brought;
    // Without a time it would count as new, but it is no newer than what this agent knows.
    if (is_own && kept.time_ms() == 0) kept.set_time_ms(1);
  }
  must_tell_ = !brought_.empty();
}

FactsByKey HolderNames::Translate(discovery::v1::HoldRequest& request) {
  FactsByKey facts;
  if (request.has_open()) {
    TakeMaintenance(request.open());
    for (auto& instance : *request.mutable_open()->mutable_instances()) Add(instance, facts);
  } else if (request.has_register_()) {
    Add(*request.mutable_register_()->mutable_instance(), facts);
  } else if (const Held* const removed = Find(request.deregister().id())) {
    request.mutable_deregister()->set_id(removed->chosen.id);
    removed_.push_back(registry::LowerCase(removed->chosen.id));
  } else if (const Held* const reported = Find(request.health().id())) {
    request.mutable_health()->set_id(reported->chosen.id);
  }
  for (const std::string& key : added_) {
    const Held& held = held_.at(key);
    const auto brought =
        brought_.find(brought_.contains(held.name) ? held.name : CarriedName(held));
    if (brought == brought_.end()) continue;
    facts[key].maintenance = brought->second;
    taken_.push_back(brought->first);
  }
  return facts;
}

void HolderNames::OnAnswer(bool has_succeeded) {
  may_have_news_ |= !added_.empty() || !removed_.empty();
  if (has_succeeded) {
    for (const std::string& name : taken_) brought_.erase(name);
  }
  for (const std::string& key : has_succeeded ? removed_ : added_) Remove(key);
  added_.clear();
  removed_.clear();
  taken_.clear();
}

void HolderNames::OnReport(discovery::v1::MaintenanceState state) {
  report_ = std::move(state);
  may_have_news_ = true;
}

std::optional<discovery::v1::MaintenanceState> HolderNames::TakeReport() {
  if (!report_ || !std::exchange(may_have_news_, false)) return std::nullopt;
  std::map<std::string, discovery::v1::InstanceMaintenance> instances;
  for (const auto& instance : report_->instances()) {
    if (const auto held = held_.find(instance.id()); held != held_.end())
      instances[CarriedName(held->second)] = instance;
  }
  for (const auto& each : brought_) {
    if (instances.size() < kInstancesPerLeaseMax) instances.insert(each);
  }
  discovery::v1::MaintenanceState state;
  for (auto& [name, instance] : instances) {
    instance.set_id(name);
    *state.add_instances() = std::move(instance);
  }
  const std::string& address = report_->node_address();
  state.set_node_address(address.empty() ? told_.node_address() : address);
  if (!std::exchange(must_tell_, false) && state.SerializeAsString() == told_.SerializeAsString())
    return std::nullopt;
  told_ = state;
  state.set_lease_id(report_->lease_id());
  state.set_node_address(address);
  return state;
}

}  // namespace pharos::rpc
