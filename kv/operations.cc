#include "kv/operations.h"

#include <algorithm>

#include "absl/strings/escaping.h"
#include "absl/strings/match.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/json/json_writer.h"
#include "base/text/text.h"
#include "registry/copies/image.h"
#include "registry/records/records.h"

namespace pharos::kv {
namespace {

using Operation = v1::Operation;

// What an operation on the catalog refers to; null where it does not exist.
struct CatalogTarget {
  CatalogTarget(const registry::Snapshot& catalog, const Operation& operation) {
    const catalog::v1::Register& record = operation.record();
    node = catalog.FindNode(registry::LowerCase(record.node().name()));
    name = absl::StrCat("node ", Quote(record.node().name()));
    if (operation.target() == Operation::TARGET_NODE) {
      if (node != nullptr) index = node->node->modify_index;
    } else if (operation.target() == Operation::TARGET_SERVICE) {
      name = absl::StrCat("service ", Quote(record.services(0).id()), " on ", name);
      FindService(record.services(0).id());
      if (service != nullptr) index = service->modify_index;
    } else {
      name = absl::StrCat("check ", Quote(record.checks(0).id()), " on ", name);
      const auto* const found = node == nullptr ? nullptr : node->FindCheck(record.checks(0).id());
      if (found == nullptr) return;
      check = found->get();
      index = check->modify_index;
      FindService(check->service_id.get());
    }
  }
  void FindService(std::string_view id) {
    const auto* const found = node == nullptr ? nullptr : node->FindService(id);
    if (found != nullptr) service = found->get();
  }

  const registry::NodeEntry* node = nullptr;
  const registry::Service* service = nullptr;  // For a check, the one it belongs to.
  const registry::HealthCheck* check = nullptr;
  std::string name;    // For an error text.
  uint64_t index = 0;  // Its ModifyIndex; 0 if it does not exist.
};

template <typename Record, typename Message>
void CopyIndexes(const Record& record, Message& message) {
  message.set_create_index(record.create_index);
  message.set_modify_index(record.modify_index);
}

bool IsWellFormed(const Operation& operation) {
  if (!Operation::Target_IsValid(operation.target()) ||
      !Operation::Verb_IsValid(operation.verb()) ||
      operation.verb() == Operation::VERB_UNSPECIFIED) {
    return false;
  }
  if (operation.target() == Operation::TARGET_KEY) return true;
  return IsOneOf(operation.verb(),
                 {Operation::VERB_SET, Operation::VERB_CAS, Operation::VERB_DELETE,
                  Operation::VERB_DELETE_CAS, Operation::VERB_GET}) &&
         operation.record().services_size() == (operation.target() == Operation::TARGET_SERVICE) &&
         operation.record().checks_size() == (operation.target() == Operation::TARGET_CHECK);
}

Outcome CheckKey(const Entry* entry, const Operation& operation) {
  const std::string key = Quote(operation.key());
  const auto fail = [](std::string what) { return Failure{std::move(what), true}; };
  switch (operation.verb()) {
    case Operation::VERB_GET:
      if (entry == nullptr) return fail(absl::StrFormat("key %s doesn't exist", key));
      break;
    case Operation::VERB_CHECK_NOT_EXISTS:
      if (entry != nullptr) return fail(absl::StrFormat("key %s exists", key));
      break;
    case Operation::VERB_CHECK_INDEX:
      if (entry == nullptr) {
        return fail(absl::StrFormat("failed to check index, key %s doesn't exist", key));
      }
      if (entry->modify_index() == operation.index()) break;
      return fail(absl::StrFormat("failed index check for key %s, current modify index %d != %d",
                                  key, entry->modify_index(), operation.index()));
    case Operation::VERB_CHECK_SESSION:
      if (entry == nullptr) {
        return fail(absl::StrFormat("failed to check session, key %s doesn't exist", key));
      }
      if (entry->session() == operation.session()) break;
      return fail(absl::StrFormat("failed session check for key %s, current session %s != %s", key,
                                  Quote(entry->session()), Quote(operation.session())));
    default:
      break;
  }
  return std::nullopt;
}

bool IsOfOneKey(const Operation& operation) {
  return operation.target() == Operation::TARGET_KEY &&
         operation.verb() != Operation::VERB_GET_TREE &&
         operation.verb() != Operation::VERB_DELETE_TREE;
}

bool FollowsSession(const registry::HealthCheck& check, const v1::Session& session) {
  if (check.type != "session") return false;
  JsonWriter name;
  name.String(session.name());
  return absl::StrContains(check.definition.get(), "\"SessionName\":" + name.Take());
}

}  // namespace

void AddError(int operation, const Failure& failure, v1::Result& result) {
  v1::Result::Error& error = *result.add_errors();
  error.set_operation(static_cast<uint32_t>(operation));
  error.set_what(failure.what);
  error.set_is_conflict(failure.is_conflict);
}

std::string Quote(std::string_view text) {
  return absl::StrCat("\"", absl::Utf8SafeCEscape(absl::string_view(text.data(), text.size())),
                      "\"");
}

bool IsRead(const Operation& operation) {
  return IsOneOf(operation.verb(),
                 {Operation::VERB_GET, Operation::VERB_GET_OR_EMPTY, Operation::VERB_GET_TREE,
                  Operation::VERB_CHECK_INDEX, Operation::VERB_CHECK_SESSION,
                  Operation::VERB_CHECK_NOT_EXISTS});
}

bool IsKnown(const v1::Request& request) {
  return request.kind_case() != v1::Request::KIND_NOT_SET &&
         std::ranges::all_of(request.transaction().operations(), IsWellFormed);
}

Outcome Read(const Store& store, const registry::Snapshot& catalog, const Operation& operation,
             Records* records) {
  if (operation.target() != Operation::TARGET_KEY) {
    return ReadCatalogRecord(catalog, operation, records);
  }
  if (operation.verb() == Operation::VERB_GET_TREE) {
    if (records == nullptr) return std::nullopt;
    for (const EntryRef& entry : store.keys.In(store.keys.WithPrefix(operation.key()))) {
      if (records->is_too_large()) break;
      records->AddKey(*entry, true);
    }
    return std::nullopt;
  }
  const Entry* const entry = store.keys.Find(operation.key());
  if (Outcome failed = CheckKey(entry, operation)) return failed;
  if (records == nullptr || operation.verb() == Operation::VERB_CHECK_NOT_EXISTS)
    return std::nullopt;
  if (entry != nullptr) {
    records->AddKey(*entry,
                    IsOneOf(operation.verb(), {Operation::VERB_GET, Operation::VERB_GET_OR_EMPTY}));
  } else if (records->Wants(acl::Resource::kKey, operation.key())) {
    v1::Result::Record empty;
    empty.mutable_entry()->set_key(operation.key());
    records->Add(std::move(empty));
  }
  return std::nullopt;
}

Outcome ReadCatalogRecord(const registry::Snapshot& catalog, const Operation& operation,
                          Records* records) {
  const CatalogTarget target(catalog, operation);
  if (target.index == 0) return Failure{absl::StrCat(target.name, " doesn't exist"), true};
  if (records == nullptr) return std::nullopt;
  const bool is_wanted = target.service == nullptr
                             ? records->Wants(acl::Resource::kNode, target.node->node->name)
                             : records->Wants(acl::Resource::kService, target.service->name.str());
  if (!is_wanted) return std::nullopt;
  v1::Result::Record record;
  record.set_target(operation.target());
  catalog::v1::ImageNode& node = *record.mutable_node();
  registry::CopyNode(*target.node->node, *node.mutable_node());
  CopyIndexes(*target.node->node, node);
  if (target.service != nullptr) {
    catalog::v1::ImageService& service = *node.add_services();
    registry::CopyService(*target.service, *service.mutable_service());
    CopyIndexes(*target.service, service);
  }
  if (target.check != nullptr) {
    catalog::v1::ImageCheck& check = *node.add_checks();
    registry::CopyCheck(*target.check, *check.mutable_check());
    CopyIndexes(*target.check, check);
  }
  records->Add(std::move(record));
  return std::nullopt;
}

Outcome CheckCatalogWrite(const registry::Snapshot& catalog, const Operation& operation) {
  CatalogTarget target(catalog, operation);
  if (operation.verb() == Operation::VERB_DELETE) return std::nullopt;
  if (operation.verb() == Operation::VERB_DELETE_CAS) {
    if (target.index != 0 && target.index == operation.index()) return std::nullopt;
    return Failure{absl::StrCat("failed to delete ", target.name, ", index is stale"), true};
  }
  if (operation.verb() == Operation::VERB_CAS && target.index != operation.index()) {
    return Failure{absl::StrCat("failed to set ", target.name, ", index is stale"), true};
  }
  if (operation.target() == Operation::TARGET_NODE) {
    if (target.node == nullptr || !operation.record().node().address().empty()) return std::nullopt;
    return Failure{"Must provide address"};
  }
  if (target.node == nullptr) return Failure{"Missing node registration"};
  for (const catalog::v1::HealthCheck& check : operation.record().checks()) {
    if (!check.service_id().empty() && target.node->FindService(check.service_id()) == nullptr) {
      return Failure{"Missing service registration"};
    }
  }
  return std::nullopt;
}

catalog::v1::Command CommandFor(const Operation& operation) {
  catalog::v1::Command command;
  const catalog::v1::Register& record = operation.record();
  if (operation.verb() == Operation::VERB_SET || operation.verb() == Operation::VERB_CAS) {
    *command.mutable_register_() = record;
    command.mutable_register_()->set_skip_node_update(
        operation.target() != Operation::TARGET_NODE || record.node().address().empty());
    return command;
  }
  catalog::v1::Deregister& removal = *command.mutable_deregister();
  removal.set_node(record.node().name());
  for (const auto& service : record.services()) removal.set_service_id(service.id());
  for (const auto& check : record.checks()) removal.set_check_id(check.id());
  // Without an ID, the command would remove the whole node.
  const bool lacks_id = removal.service_id().empty() && removal.check_id().empty();
  if (operation.target() != Operation::TARGET_NODE && lacks_id) removal.clear_node();
  return command;
}

std::vector<const registry::HealthCheck*> SessionChecks(const registry::Snapshot& catalog,
                                                        const v1::Session& session) {
  std::vector<const registry::HealthCheck*> checks;
  const registry::NodeEntry* const node = catalog.FindNode(registry::LowerCase(session.node()));
  if (node == nullptr) return checks;
  for (const auto& check : node->checks) {
    if (FollowsSession(*check, session)) checks.push_back(check.get());
  }
  return checks;
}

std::optional<std::string> WhyInvalid(const registry::Snapshot& catalog,
                                      const v1::Session& session) {
  const registry::NodeEntry* const node = catalog.FindNode(registry::LowerCase(session.node()));
  if (node == nullptr) return "Missing node registration";
  for (const auto* ids : {&session.checks(), &session.node_checks(), &session.service_checks()}) {
    for (const std::string& id : *ids) {
      const auto* const check = node->FindCheck(id);
      if (check == nullptr) return absl::StrFormat("Missing check '%s' registration", id);
      const bool is_own = session.updates_checks() && FollowsSession(**check, session);
      if ((*check)->status == registry::Health::kCritical && !is_own) {
        return absl::StrFormat("Check '%s' is in critical state", id);
      }
    }
  }
  return std::nullopt;
}

bool SharedIndex::Add(const v1::Request& request) {
  if (request.has_renew_session() || request.has_create_session()) return true;
  const auto& operations = request.transaction().operations();
  if (returned_others_ || !returned_.empty()) {
    const auto is_unrelated = [this](const Operation& operation) {
      return IsOfOneKey(operation) && !returned_.contains(operation.key());
    };
    if (returned_others_ || !request.has_transaction() ||
        !std::ranges::all_of(operations, is_unrelated)) {
      return false;
    }
  }
  if (!request.transaction().returns_records()) return true;
  for (const Operation& operation : operations) {
    returned_others_ = returned_others_ || !IsOfOneKey(operation);
    returned_.insert(operation.key());
  }
  return true;
}

}  // namespace pharos::kv
