#include "kv/node_sessions.h"

namespace pharos::kv {

void NodeSessions::Add(const v1::Session& session) {
  all_.insert(session.id());
  for (const auto* ids : {&session.checks(), &session.node_checks(), &session.service_checks()}) {
    for (const std::string& check : *ids) by_check_[check].insert(session.id());
  }
  if (session.updates_checks()) updaters_by_name_[session.name()].insert(session.id());
}

void NodeSessions::Remove(const v1::Session& session) {
  const auto remove = [&session](std::map<std::string, Ids>& index, const std::string& key) {
    const auto found = index.find(key);
    if (found == index.end()) return;
    found->second.erase(session.id());
    if (found->second.empty()) index.erase(found);
  };
  all_.erase(session.id());
  for (const auto* ids : {&session.checks(), &session.node_checks(), &session.service_checks()}) {
    for (const std::string& check : *ids) remove(by_check_, check);
  }
  remove(updaters_by_name_, session.name());
}

NodeSessions::Ids NodeSessions::FindAtRisk(const registry::NodeEntry* node) const {
  if (node == nullptr) return all_;
  Ids found;
  for (const auto& [id, sessions] : by_check_) {
    const auto* const check = node->FindCheck(id);
    if (check == nullptr || (*check)->status == registry::Health::kCritical)
      found.insert(sessions.begin(), sessions.end());
  }
  return found;
}

std::string_view NodeSessions::LastUpdater(const std::string& name) const {
  const auto found = updaters_by_name_.find(name);
  return found == updaters_by_name_.end() ? std::string_view() : *found->second.rbegin();
}

}  // namespace pharos::kv
