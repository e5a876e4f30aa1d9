#include "agent/local/sync/sync_request.h"

#include <utility>
#include <vector>

#include "agent/local/state/registration.h"
#include "registry/command.h"

namespace pharos::agent {

void SyncRequest::Add(const RecordKey& key) {
  if (written_.contains(key) || denied_.contains(key)) return;
  switch (key.kind) {
    case RecordKey::Kind::kNode:
      if (Note(key, review_.owns_node())) registers_ = true;
      return;
    case RecordKey::Kind::kService:
      return AddService(key);
    case RecordKey::Kind::kCheck:
      return AddCheck(key);
  }
}

bool SyncRequest::Note(const RecordKey& key, bool is_allowed) {
  (is_allowed ? written_ : denied_).insert(key);
  return is_allowed;
}

void SyncRequest::AddService(const RecordKey& key) {
  const auto spellings = state_.service_spellings.find(key.id);
  if (spellings == state_.service_spellings.end()) {
    const catalog::v1::Service* const builtin = FindBuiltin(node_.services(), key);
    if (builtin == nullptr) return Remove(key);
    registers_ = Note(key, true);
    *change_.add_services() = *builtin;
    return;
  }
  // IDs that differ only in case are one record, which the last one registered defines.
  catalog::v1::Service last;
  std::vector<std::string> allowed;
  for (const std::string& id : spellings->second) {
    const LocalService& service = *state_.FindService(id);
    catalog::v1::Service record = MakeServiceRecord(service.definition);
    if (!review_.MayRegister(service, record)) continue;
    last = std::move(record);
    allowed.push_back(id);
  }
  if (!Note(key, !allowed.empty())) return;
  registers_ = true;
  *change_.add_services() = std::move(last);
  for (const std::string& id : allowed) {
    for (const LocalCheck* check : state_.ChecksOf(id)) Write(MakeCheckRecord(*check));
  }
}

void SyncRequest::AddCheck(const RecordKey& key) {
  const LocalCheck* const check = state_.FindCheckLike(key.id);
  if (check == nullptr) {
    const catalog::v1::HealthCheck* const builtin = FindBuiltin(node_.checks(), key);
    if (builtin == nullptr) return Remove(key);
    // Once serfHealth exists, only the leader changes it.
    if (!IsInCatalog(entry_, key)) Write(*builtin);
    return;
  }
  const std::string& service_id = check->definition.service_id;
  const registry::Service* const service = acl::FindService(entry_, service_id);
  if (service_id.empty() || (service != nullptr && service->id == service_id)) {
    catalog::v1::HealthCheck record = MakeCheckRecord(*check);
    check_bytes_ += record.ByteSizeLong();
    return Write(std::move(record));
  }
  Add(RecordKey::Service(service_id));
  if (!written_.contains(key)) Note(key, false);
}

void SyncRequest::Write(catalog::v1::HealthCheck check) {
  const RecordKey key = RecordKey::Check(check.id());
  if (written_.contains(key) || !Note(key, review_.MayRegister(check))) return;
  registers_ = true;
  *change_.add_checks() = std::move(check);
}

void SyncRequest::Remove(const RecordKey& key) {
  const std::string& node = node_.node().name();
  catalog::v1::Command removal;
  if (key.kind == RecordKey::Kind::kService) {
    const registry::Service* const there = acl::FindService(entry_, key.id);
    removal = registry::DeregisterOf(node, there == nullptr ? key.id : there->id.str(), "");
  } else {
    removal = registry::DeregisterOf(node, "", key.id);
  }
  if (!Note(key, review_.MayRemove(key, removal))) return;
  *removals_.mutable_batch()->add_commands() = std::move(removal);
}

catalog::v1::Command SyncRequest::Finish() {
  // Removals are also followed by the node, which tells the servers who asks
  // (cluster/members/node_claims.h). Registering services needs no permission on the node.
  *change_.mutable_node() = node_.node();
  const bool may_erase_id =
      node_.node().id().empty() && (entry_ == nullptr || !entry_->node->id.empty());
  change_.set_skip_node_update(!registers_ || !review_.owns_node() || may_erase_id);
  if (!change_.skip_node_update()) written_.insert(RecordKey::Node());
  catalog::v1::Command command = std::move(removals_);
  catalog::v1::Command& last =
      command.has_batch() ? *command.mutable_batch()->add_commands() : command;
  *last.mutable_register_() = std::move(change_);
  return command;
}

}  // namespace pharos::agent
