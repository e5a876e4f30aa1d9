#include "cluster/raft/state/state_size.h"

#include <algorithm>
#include <string>
#include <string_view>

#include "base/text/utf8.h"
#include "kv/operations.h"
#include "registry/make_records.h"
#include "registry/records/node_entry.h"
#include "registry/records/records.h"
#include "registry/snapshot/catalog_size.h"

namespace pharos::cluster {
namespace {

using registry::RecordBytes;

// What each takes besides its strings, including its share of the indexes and the leader's timers.
constexpr uint64_t kKeyOverhead = 96;
constexpr uint64_t kLockDelayOverhead = 2 * kKeyOverhead;
constexpr uint64_t kSessionOverhead = 660;
constexpr uint64_t kSessionCheckOverhead = 150;

uint64_t EntryListBytes(const kv::EntryList& list) {
  return list.bytes() + kKeyOverhead * list.size();
}

uint64_t SessionBytes(const kv::v1::Session& session) {
  return kSessionOverhead + session.ByteSizeLong() +
         kSessionCheckOverhead * kv::CountChecks(session);
}

uint64_t ExcessOver(uint64_t before, uint64_t after) { return after - std::min(before, after); }

uint64_t Enlargement(uint64_t before, uint64_t after) {
  const uint64_t excess = ExcessOver(before, after);
  return excess > kFreeUpdateBytes ? excess : 0;
}

// Checks that take an instance out of DNS. There is at most one of each for a node or an instance.
bool IsAgentsOwnCheck(std::string_view id, const registry::NodeEntry* node) {
  constexpr std::string_view kOfService = "_service_maintenance:";
  if (!id.starts_with(kOfService)) return id == "serfHealth" || id == "_node_maintenance";
  return node != nullptr && node->FindService(id.substr(kOfService.size())) != nullptr;
}

// The sizes up to which the texts of a check may grow without counting. `known` may be null.
struct FreeCheckBytes {
  explicit FreeCheckBytes(const registry::HealthCheck* known) {
    if (known == nullptr) return;
    output = std::max<uint64_t>(output, known->output.get().size());
    notes = std::max<uint64_t>(notes, known->notes.get().size());
    others = std::max(others, OthersOf(*known));
  }
  static uint64_t OthersOf(const registry::HealthCheck& check) {
    return check.name.size() + check.type.size() + check.interval.get().size() +
           check.timeout.get().size() + check.definition.get().size();
  }

  uint64_t output = kFreeUpdateBytes, notes = kFreeUpdateBytes, others = kFreeUpdateBytes;
};

void ShortenChecks(catalog::v1::Register& change, const registry::Snapshot& catalog) {
  const registry::NodeEntry* const node =
      catalog.FindNode(registry::LowerCase(change.node().name()));
  if (node == nullptr) return;
  for (catalog::v1::HealthCheck& given : *change.mutable_checks()) {
    const auto* const known = node->FindCheck(given.id());
    const bool changes_health = known == nullptr
                                    ? IsAgentsOwnCheck(given.id(), node)
                                    : registry::MakeHealthCheck(given)->status != (*known)->status;
    if (!changes_health) continue;
    const FreeCheckBytes allowed(known == nullptr ? nullptr : known->get());
    given.set_output(ToUtf8(given.output(), allowed.output));
    given.set_notes(ToUtf8(given.notes(), allowed.notes));
  }
}

// `node` is null if the catalog does not have it.
uint64_t RecordGrowth(const catalog::v1::Service& given, const registry::NodeEntry* node) {
  const auto service = registry::MakeService(given);
  const auto bytes_of = [](const registry::Service& each) {
    return RecordBytes(each) + registry::SharedBytesMax(each);
  };
  const auto* const known = node == nullptr ? nullptr : node->FindService(service->id);
  if (known == nullptr) return bytes_of(*service);
  // An instance may move to another address.
  const uint64_t was = registry::AddressBytes(**known), is = registry::AddressBytes(*service);
  return ExcessOver(bytes_of(**known) - was, bytes_of(*service) - is) + Enlargement(was, is);
}
uint64_t RecordGrowth(const catalog::v1::HealthCheck& given, const registry::NodeEntry* node) {
  const auto* const known = node == nullptr ? nullptr : node->FindCheck(given.id());
  const bool is_update = known != nullptr || IsAgentsOwnCheck(given.id(), node);
  if (is_update && given.ByteSizeLong() <= kFreeUpdateBytes) return 0;
  const auto check = registry::MakeHealthCheck(given);
  if (!is_update) return RecordBytes(*check);
  const FreeCheckBytes allowed(known == nullptr ? nullptr : known->get());
  return ExcessOver(allowed.output, given.output().size()) +
         ExcessOver(allowed.notes, given.notes().size()) +
         ExcessOver(allowed.others, FreeCheckBytes::OthersOf(*check));
}

uint64_t RegistrationGrowth(const catalog::v1::Register& change,
                            const registry::Snapshot& catalog) {
  const registry::NodeEntry* const node =
      catalog.FindNode(registry::LowerCase(change.node().name()));
  uint64_t bytes = 0;
  if (node == nullptr || !change.skip_node_update()) {
    bytes = RecordBytes(*registry::MakeNode(change.node(), catalog.datacenter()));
    if (node != nullptr) bytes = Enlargement(RecordBytes(*node->node), bytes);
  }
  for (const auto& service : change.services()) bytes += RecordGrowth(service, node);
  for (const auto& check : change.checks()) bytes += RecordGrowth(check, node);
  return bytes;
}

// An update of a record that does not exist fails, unless it `creates`.
template <typename Definition, typename Record>
uint64_t DefinitionGrowth(const Definition& given, const Record* known, bool creates) {
  if (known != nullptr) return Enlargement(RecordBytes(known->definition), RecordBytes(given));
  return creates ? RecordBytes(given) : 0;
}

uint64_t AclGrowth(const acl::v1::Change& change, const acl::State& state) {
  switch (change.change_case()) {
    case acl::v1::Change::kSetPolicy: {
      const acl::v1::Policy& policy = change.set_policy().policy();
      return DefinitionGrowth(policy, state.FindPolicy(policy.id()), change.set_policy().create());
    }
    case acl::v1::Change::kSetRole: {
      const acl::v1::Role& role = change.set_role().role();
      return DefinitionGrowth(role, state.FindRole(role.id()), change.set_role().create());
    }
    case acl::v1::Change::kSetToken: {
      const acl::v1::Token& token = change.set_token().token();
      return DefinitionGrowth(token, state.FindToken(token.accessor_id()),
                              change.set_token().create());
    }
    case acl::v1::Change::kSetBindingRule: {
      const acl::v1::BindingRule& rule = change.set_binding_rule().rule();
      return DefinitionGrowth(rule, state.FindBindingRule(rule.id()),
                              change.set_binding_rule().create());
    }
    case acl::v1::Change::kSetAuthMethod: {
      const acl::v1::AuthMethod& method = change.set_auth_method();
      return DefinitionGrowth(method, state.FindAuthMethod(method.name()), true);
    }
    default:
      return 0;
  }
}

uint64_t QueryGrowth(const catalog::v1::SetPreparedQuery& change,
                     const registry::Snapshot& catalog) {
  const auto query = registry::MakePreparedQuery(change.query());
  if (!query.ok()) return 0;  // Applying it fails too.
  const auto* const known = catalog.FindQueryById(registry::LowerCase(change.query().id()));
  if (known != nullptr) return Enlargement(RecordBytes(*known), RecordBytes(**query));
  return change.create() ? RecordBytes(**query) : 0;
}

uint64_t EntryGrowth(const registry::EntryChange& change, const registry::Snapshot& catalog) {
  if (!change.definition) return 0;
  const auto entry = registry::MakeConfigEntry(*change.definition);
  if (!entry.ok()) return 0;  // Applying it fails too.
  const auto* const known = catalog.entries().Find(change.kind, registry::LowerCase(change.name));
  return known == nullptr ? RecordBytes(**entry)
                          : Enlargement(RecordBytes(*known), RecordBytes(**entry));
}

bool RevokesPermission(const catalog::v1::Command& command) {
  const acl::v1::Change& change = command.acl();
  return change.has_delete_token() || change.has_delete_policy() || change.has_delete_role();
}

uint64_t OperationGrowth(const kv::v1::Operation& operation, const registry::Snapshot& catalog,
                         const kv::Store& keys) {
  using kv::v1::Operation;
  const Operation::Verb verb = operation.verb();
  if (verb != Operation::VERB_SET && verb != Operation::VERB_CAS && verb != Operation::VERB_LOCK &&
      verb != Operation::VERB_UNLOCK) {
    return 0;
  }
  if (operation.target() != Operation::TARGET_KEY) {
    return RegistrationGrowth(operation.record(), catalog);
  }
  const kv::Entry* const known = keys.keys.Find(operation.key());
  const uint64_t bytes = operation.key().size() + operation.value().size();
  return known == nullptr ? kKeyOverhead + bytes : ExcessOver(known->bytes(), bytes);
}

}  // namespace

uint64_t KeyStoreBytes(const kv::Store& keys) {
  // kv::Writer has a second copy of each delayed key.
  return EntryListBytes(keys.keys) + EntryListBytes(keys.locks) + EntryListBytes(keys.internal) +
         TombstoneBytes(keys) + 2 * keys.lock_delays.bytes() +
         kLockDelayOverhead * keys.lock_delays.size() + keys.session_bytes +
         kSessionOverhead * keys.sessions.size() + kSessionCheckOverhead * keys.session_checks;
}

uint64_t TombstoneBytes(const kv::Store& keys) {
  return EntryListBytes(keys.tombstones) + EntryListBytes(keys.tree_tombstones);
}

uint64_t KeyStoreBytes(const kv::v1::ImageChunk& chunk) {
  uint64_t bytes = 0;
  for (const auto* const entries :
       {&chunk.keys(), &chunk.internal(), &chunk.tombstones(), &chunk.tree_tombstones()}) {
    for (const kv::v1::Entry& entry : *entries) {
      bytes += kKeyOverhead + entry.key().size() + entry.value().size();
      if (!entry.session().empty())
        bytes += kKeyOverhead + entry.session().size() + entry.key().size();
    }
  }
  for (const kv::v1::Entry& delay : chunk.lock_delays())
    bytes += kLockDelayOverhead + 2 * delay.key().size();
  for (const kv::v1::Session& session : chunk.sessions()) bytes += SessionBytes(session);
  return bytes;
}

uint64_t GrowthBytes(const catalog::v1::Command& command, const registry::Snapshot& catalog) {
  if (command.has_register_()) return RegistrationGrowth(command.register_(), catalog);
  if (command.has_acl()) return AclGrowth(command.acl(), catalog.acl());
  if (command.has_set_prepared_query()) return QueryGrowth(command.set_prepared_query(), catalog);
  if (const auto change = registry::EntryChangeOf(command)) return EntryGrowth(*change, catalog);
  // ACL replication sends revocations in one batch with new records.
  if (std::ranges::any_of(command.batch().commands(), RevokesPermission)) return 0;
  uint64_t bytes = 0;
  for (const auto& single : command.batch().commands()) bytes += GrowthBytes(single, catalog);
  return bytes;
}

uint64_t GrowthBytes(const kv::v1::Request& request, const registry::Snapshot& catalog,
                     const kv::Store& keys) {
  if (request.has_create_session()) return SessionBytes(request.create_session());
  uint64_t bytes = 0;
  for (const kv::v1::Operation& operation : request.transaction().operations()) {
    bytes += OperationGrowth(operation, catalog, keys);
  }
  return bytes;
}

void ShortenHealthChanges(catalog::v1::Command& command, const registry::Snapshot& catalog) {
  if (command.has_register_()) ShortenChecks(*command.mutable_register_(), catalog);
  if (!command.has_batch()) return;
  for (auto& single : *command.mutable_batch()->mutable_commands())
    ShortenHealthChanges(single, catalog);
}

void ShortenHealthChanges(kv::v1::Request& request, const registry::Snapshot& catalog) {
  if (!request.has_transaction()) return;
  for (kv::v1::Operation& operation : *request.mutable_transaction()->mutable_operations()) {
    if (operation.has_record()) ShortenChecks(*operation.mutable_record(), catalog);
  }
}

}  // namespace pharos::cluster
