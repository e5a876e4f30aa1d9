#include "kv/writer.h"

#include <algorithm>
#include <optional>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "registry/copies/image.h"
#include "registry/records/records.h"

namespace pharos::kv {
namespace {

constexpr int64_t kLockDelayMaxMs = 60'000;
constexpr int64_t kNsPerMs = 1'000'000;
constexpr size_t kEntriesFreedAtOnce = 50'000;

Failure Conflict(std::string_view action, const std::string& key, std::string_view why) {
  return {absl::StrFormat("failed to %s key %s%s", action, Quote(key), why), true};
}

bool IsDeletion(const v1::Operation& operation) {
  return operation.verb() == v1::Operation::VERB_DELETE ||
         operation.verb() == v1::Operation::VERB_DELETE_CAS ||
         operation.verb() == v1::Operation::VERB_DELETE_TREE;
}

}  // namespace

Writer::Writer(Store store) {
  Replace(std::move(store));
  TakeChanges();
}

void Writer::Replace(Store store) {
  store_.keys.Erase({0, store_.keys.size()}, garbage_);
  store_ = std::move(store);
  sessions_by_node_.clear();
  for (const auto& session : store_.sessions) {
    sessions_by_node_[registry::LowerCase(session->definition.node())].Add(session->definition);
  }
  delayed_keys_.clear();
  for (const EntryRef& delay : store_.lock_delays.all()) {
    delayed_keys_[std::string(delay->session())].emplace_back(delay->key());
  }
  events_ = {};
  is_changed_ = changes_.many = true;
}

void Writer::Restore(Store backup, uint64_t log_index) {
  if (!backup.is_in_use() && !store_.is_in_use()) return;
  const uint64_t index = std::max(log_index + store_.index_offset,
                                  std::max(backup.keys_index, backup.sessions_index) + 1);
  // The backup keeps its indexes, as in Consul. The store stays in use even if it is empty.
  backup.keys_index = std::max<uint64_t>(backup.keys_index, 1);
  backup.index_offset = index - log_index;
  backup.restore_index = index;
  if (backup.internal.size() == 0) backup.internal = store_.internal;
  Replace(std::move(backup));
}

Changes Writer::TakeChanges() {
  is_changed_ = false;
  return std::exchange(changes_, {});
}

bool Writer::FreeGarbage() {
  if (garbage_.empty()) return false;
  for (size_t left = kEntriesFreedAtOnce; left > 0 && !garbage_.empty(); --left) {
    Entries& entries = garbage_.back();
    if (entries.empty()) {
      garbage_.pop_back();
    } else {
      entries.Erase(entries.size() - 1);
    }
  }
  return true;
}

v1::Result Writer::Apply(const v1::Request& request, const Context& context, Records* records) {
  v1::Result result;
  if (request.has_transaction()) {
    ApplyTransaction(request, context, request.transaction().returns_records() ? records : nullptr,
                     result);
  } else if (request.has_create_session()) {
    const Outcome failed = CreateSession(request.create_session(), request.time_unix_ms(), context);
    if (failed) AddError(0, *failed, result);
  } else if (request.has_raise_index()) {
    RaiseIndex(request.raise_index(), context);
  } else if (request.has_set_internal()) {
    const Outcome failed = SetInternal(request.set_internal(), IndexAt(context));
    if (failed) AddError(0, *failed, result);
  } else if (request.has_upkeep()) {
    ApplyUpkeep(request, context);
  }
  for (const std::string& id : request.end_sessions().ids()) {
    EndSession(id, request.time_unix_ms(), context);
  }
  return result;
}

void Writer::ApplyTransaction(const v1::Request& request, const Context& context, Records* records,
                              v1::Result& result) {
  const auto& operations = request.transaction().operations();
  for (int i = 0; i < operations.size(); ++i) {
    if (operations[i].verb() == v1::Operation::VERB_LOCK &&
        store_.lock_delays.Find(operations[i].key()) != nullptr) {
      AddError(i, Conflict("lock", operations[i].key(), " due to lock delay"), result);
    }
  }
  if (!result.errors().empty()) return;
  // A single operation that fails has changed nothing. A copy would make each write copy its path.
  std::optional<Store> before;
  if (operations.size() > 1) before = store_;
  std::optional<registry::Catalog> trial;
  std::vector<catalog::v1::Command> commands;
  for (int i = 0; i < operations.size(); ++i) {
    const v1::Operation& operation = operations[i];
    const bool returns_record = records != nullptr && !IsDeletion(operation);
    Outcome failed;
    if (IsRead(operation)) {
      failed = Read(store_, (trial ? *trial : context.catalog).head(), operation, records);
    } else if (operation.target() == v1::Operation::TARGET_KEY) {
      failed = WriteKey(operation, IndexAt(context));
      if (!failed && returns_record) records->AddKey(*store_.keys.Find(operation.key()), false);
    } else {
      if (!trial) trial = context.catalog.MakeTrial();
      failed = CheckCatalogWrite(trial->head(), operation);
      commands.push_back(CommandFor(operation));
      commands.back().set_time_unix_ms(request.time_unix_ms());
      if (const absl::Status applied =
              failed ? absl::OkStatus() : trial->Apply(context.log_index, commands.back());
          !applied.ok()) {
        failed = Failure{std::string(applied.message())};
      }
      if (!failed && returns_record) ReadCatalogRecord(trial->head(), operation, records);
    }
    if (failed) AddError(i, *failed, result);
  }
  if (!result.errors().empty()) {
    // What changes_ has gained only makes those who wait look again.
    if (before) store_ = *std::move(before);
    return;
  }
  if (records != nullptr) *result.mutable_records() = records->Take();
  for (const catalog::v1::Command& command : commands) {
    CHECK(context.catalog.Apply(context.log_index, command).ok());
    context.catalog_changes.push_back(command);
  }
  for (const catalog::v1::Command& command : commands) OnCatalogChanged(command, context);
}

Outcome Writer::WriteKey(const v1::Operation& operation, uint64_t index) {
  const std::string& key = operation.key();
  if (operation.verb() == v1::Operation::VERB_DELETE_TREE) {
    DeleteTree(key, index);
    return std::nullopt;
  }
  if (key.empty()) return Failure{"Must provide key"};
  const Entry* const before = store_.keys.Find(key);
  const bool is_stale = operation.index() != (before == nullptr ? 0 : before->modify_index());
  if (IsDeletion(operation)) {
    if (before == nullptr) return std::nullopt;
    if (operation.verb() == v1::Operation::VERB_DELETE_CAS && is_stale) {
      return Conflict("delete", key, ", index is stale");
    }
    Delete(*before, index);
    return std::nullopt;
  }
  if (operation.verb() == v1::Operation::VERB_CAS && is_stale) {
    return Conflict("set", key, ", index is stale");
  }
  // Locks are advisory: a plain write keeps the session. As in Consul, it resets LockIndex.
  Entry::Fields fields{.key = key,
                       .value = operation.value(),
                       .session = before == nullptr ? std::string_view() : before->session(),
                       .flags = operation.flags()};
  if (operation.verb() == v1::Operation::VERB_LOCK ||
      operation.verb() == v1::Operation::VERB_UNLOCK) {
    if (Outcome failed = Lock(before, operation, fields)) return failed;
  }
  Set(before, fields, index);
  return std::nullopt;
}

Outcome Writer::Lock(const Entry* before, const v1::Operation& operation,
                     Entry::Fields& fields) const {
  const std::string& session = operation.session();
  if (session.empty()) return Failure{"missing session"};
  const bool holds = fields.session == session;
  fields.lock_index = before == nullptr ? 0 : before->fields().lock_index;
  if (operation.verb() == v1::Operation::VERB_UNLOCK) {
    if (!holds) {
      return Conflict("unlock", operation.key(),
                      ", lock isn't held, or is held by another session");
    }
    fields.session = {};
    return std::nullopt;
  }
  if (store_.FindSession(session) == nullptr) return Failure{"invalid session " + Quote(session)};
  if (holds) return std::nullopt;
  if (!fields.session.empty()) return Conflict("lock", operation.key(), ", lock is already held");
  fields.session = session;
  ++fields.lock_index;
  return std::nullopt;
}

void Writer::Set(const Entry* before, Entry::Fields fields, uint64_t index) {
  const Entry::Fields old = before == nullptr ? Entry::Fields{} : before->fields();
  if (before != nullptr && old.value == fields.value && old.flags == fields.flags &&
      old.session == fields.session && old.lock_index == fields.lock_index) {
    return;
  }
  fields.create_index = before == nullptr ? index : old.create_index;
  fields.modify_index = index;
  if (old.session != fields.session) {
    if (!old.session.empty()) store_.locks.Erase(LockKey(old.session, fields.key));
    if (!fields.session.empty())
      store_.locks.Set(Entry::Make({LockKey(fields.session, fields.key)}));
  }
  changes_.AddKey(fields.key);
  store_.keys.Set(Entry::Make(fields));
  store_.keys_index = index;
  is_changed_ = true;
}

void Writer::Delete(const Entry& entry, uint64_t index) {
  const EntryRef tombstone = Entry::Make({.key = entry.key(), .modify_index = index});
  if (!entry.session().empty()) store_.locks.Erase(LockKey(entry.session(), entry.key()));
  changes_.AddKey(entry.key());
  store_.keys.Erase(tombstone->key());
  store_.tombstones.Set(tombstone);
  store_.keys_index = index;
  is_changed_ = true;
}

void Writer::DeleteTree(const std::string& prefix, uint64_t index) {
  const EntryList::Span span = store_.keys.WithPrefix(prefix);
  if (span.size() == 0) return;
  if (store_.locks.size() > 0) {
    for (const EntryRef& entry : store_.keys.In(span)) {
      if (!entry->session().empty()) store_.locks.Erase(LockKey(entry->session(), entry->key()));
    }
  }
  store_.keys.Erase(span, garbage_);
  store_.tree_tombstones.Set(Entry::Make({.key = prefix, .modify_index = index}));
  changes_.AddTree(prefix);
  store_.keys_index = index;
  is_changed_ = true;
}

Outcome Writer::SetInternal(const v1::SetInternal& change, uint64_t index) {
  const Entry* const before = store_.internal.Find(change.key());
  if (change.index() != (before == nullptr ? 0 : before->modify_index())) {
    return Conflict("set", change.key(), ", index is stale");
  }
  if (change.value().empty()) {
    store_.internal.Erase(change.key());
  } else {
    store_.internal.Set(
        Entry::Make({.key = change.key(), .value = change.value(), .modify_index = index}));
  }
  is_changed_ = true;
  return std::nullopt;
}

void Writer::RaiseIndex(uint64_t minimum, const Context& context) {
  if (minimum <= IndexAt(context)) return;
  store_.index_offset = minimum - context.log_index;
  // As after a restore, a reader's index may be of other data.
  store_.restore_index = store_.sessions_index = minimum;
  is_changed_ = changes_.many = true;
}

Outcome Writer::CreateSession(const v1::Session& given, int64_t time_unix_ms,
                              const Context& context) {
  constexpr size_t kUuidBytes = 36;  // No ID may begin with another, for Store::locks.
  if (given.id().size() != kUuidBytes || store_.FindSession(given.id()) != nullptr) {
    return Failure{"the session ID is invalid or in use"};
  }
  if (std::optional<std::string> why = WhyInvalid(context.catalog.head(), given)) {
    return Failure{*std::move(why)};
  }
  auto session = std::make_unique<Session>();
  session->definition = given;
  session->definition.set_create_index(IndexAt(context));
  store_.session_bytes += session->definition.ByteSizeLong();
  store_.session_checks += CountChecks(given);
  sessions_by_node_[registry::LowerCase(given.node())].Add(session->definition);
  store_.sessions.Insert(LowerBound(store_.sessions, given.id()).position,
                         Ref<const Session>(session.release()));
  if (given.ttl_ms() > 0) events_.sessions.emplace_back(given.id(), given.ttl_ms());
  if (given.updates_checks()) check_updates_.emplace_back(given, time_unix_ms);
  store_.sessions_index = IndexAt(context);
  is_changed_ = changes_.sessions = true;
  return std::nullopt;
}

void Writer::EndSession(const std::string& id, int64_t time_unix_ms, const Context& context) {
  const auto [position, found] = LowerBound(store_.sessions, id);
  if (found == nullptr || (*found)->definition.id() != id) return;
  const v1::Session session = (*found)->definition;
  const uint64_t index = IndexAt(context);
  store_.session_bytes -= session.ByteSizeLong();
  store_.session_checks -= CountChecks(session);
  const auto of_node = sessions_by_node_.find(registry::LowerCase(session.node()));
  of_node->second.Remove(session);
  if (of_node->second.empty()) sessions_by_node_.erase(of_node);
  store_.sessions.Erase(position);
  events_.ended_sessions.push_back(id);
  just_ended_.emplace(id, time_unix_ms);
  if (session.updates_checks()) check_updates_.emplace_back(session, time_unix_ms);
  store_.sessions_index = index;
  is_changed_ = changes_.sessions = true;

  std::vector<std::string> keys;
  for (const EntryRef& lock : store_.locks.In(store_.locks.WithPrefix(id))) {
    keys.emplace_back(lock->key().substr(id.size()));
  }
  const int64_t delay_ms = std::min(session.lock_delay_ns() / kNsPerMs, kLockDelayMaxMs);
  for (const std::string& key : keys) {
    const Entry& entry = *store_.keys.Find(key);
    if (session.deletes_keys()) {
      Delete(entry, index);
    } else {
      Entry::Fields released = entry.fields();
      released.session = {};
      Set(&entry, released, index);
    }
    if (delay_ms <= 0) continue;
    store_.lock_delays.Set(
        Entry::Make({.key = key, .session = id, .flags = static_cast<uint64_t>(delay_ms)}));
  }
  if (delay_ms > 0 && !keys.empty()) {
    events_.lock_delays.emplace_back(id, delay_ms);
    delayed_keys_[id] = std::move(keys);
  }
}

void Writer::FinishEntry(const Context& context) {
  // A check that becomes critical may end further sessions.
  while (!check_updates_.empty()) {
    for (const auto& [session, time_unix_ms] : std::exchange(check_updates_, {})) {
      UpdateChecksOf(session, time_unix_ms, context);
    }
  }
  DeleteQueriesOfEndedSessions(context);
}

// The checks pass while any session of that name is left on the node.
void Writer::UpdateChecksOf(const v1::Session& changed, int64_t time_unix_ms,
                            const Context& context) {
  std::string live_id;
  if (const auto of_node = sessions_by_node_.find(registry::LowerCase(changed.node()));
      of_node != sessions_by_node_.end()) {
    live_id = of_node->second.LastUpdater(changed.name());
  }
  catalog::v1::Command command;
  command.set_time_unix_ms(time_unix_ms);
  catalog::v1::Register& change = *command.mutable_register_();
  change.mutable_node()->set_name(changed.node());
  change.set_skip_node_update(true);
  for (const registry::HealthCheck* check : SessionChecks(context.catalog.head(), changed)) {
    catalog::v1::HealthCheck& updated = *change.add_checks();
    registry::CopyCheck(*check, updated);
    updated.set_status(live_id.empty() ? catalog::v1::HEALTH_STATUS_CRITICAL
                                       : catalog::v1::HEALTH_STATUS_PASSING);
    updated.set_output(live_id.empty() ? absl::StrFormat("Session '%s' is invalid", changed.id())
                                       : absl::StrFormat("Session '%s' in force", live_id));
  }
  if (change.checks().empty() || !context.catalog.Apply(context.log_index, command).ok()) return;
  context.catalog_changes.push_back(command);
  OnCatalogChanged(command, context);
}

void Writer::DeleteQueriesOfEndedSessions(const Context& context) {
  if (just_ended_.empty()) return;
  std::map<std::string, int64_t> queries;
  context.catalog.head().ForEachQuery([&](const registry::PreparedQuery& query) {
    const auto ended = just_ended_.find(registry::LowerCase(query.definition.session()));
    if (ended != just_ended_.end()) queries.emplace(query.definition.id(), ended->second);
  });
  just_ended_.clear();
  for (const auto& [query, time_unix_ms] : queries) {
    catalog::v1::Command command;
    command.set_time_unix_ms(time_unix_ms);
    command.mutable_delete_prepared_query()->set_id(query);
    if (context.catalog.Apply(context.log_index, command).ok()) {
      context.catalog_changes.push_back(std::move(command));
    }
  }
}

void Writer::ApplyUpkeep(const v1::Request& request, const Context& context) {
  const v1::Upkeep& upkeep = request.upkeep();
  for (const std::string& id : upkeep.expired_sessions()) {
    EndSession(id, request.time_unix_ms(), context);
  }
  for (const std::string& id : upkeep.ended_lock_delays()) {
    const auto delayed = delayed_keys_.extract(id);
    if (delayed.empty()) continue;
    for (const std::string& key : delayed.mapped()) store_.lock_delays.Erase(key);
  }
  if (upkeep.reap_index() > 0) {
    store_.tombstones.EraseUpToIndex(upkeep.reap_index(), garbage_);
    store_.tree_tombstones.EraseUpToIndex(upkeep.reap_index(), garbage_);
  }
  is_changed_ = true;
}

void Writer::OnCatalogChanged(const catalog::v1::Command& command, const Context& context) {
  if (sessions_by_node_.empty()) return;
  const auto check = [&](const catalog::v1::Command& single) {
    if (single.has_deregister()) {
      CheckSessionsOf(single.deregister().node(), command.time_unix_ms(), context);
    } else if (single.register_().checks_size() > 0) {
      CheckSessionsOf(single.register_().node().name(), command.time_unix_ms(), context);
    }
  };
  check(command);
  std::ranges::for_each(command.batch().commands(), check);
}

void Writer::CheckSessionsOf(const std::string& node, int64_t time_unix_ms,
                             const Context& context) {
  const auto found = sessions_by_node_.find(registry::LowerCase(node));
  if (found == sessions_by_node_.end()) return;
  std::vector<std::string> invalid;
  for (const std::string_view id :
       found->second.FindAtRisk(context.catalog.head().FindNode(found->first))) {
    if (WhyInvalid(context.catalog.head(), *store_.FindSession(id))) invalid.emplace_back(id);
  }
  for (const std::string& id : invalid) EndSession(id, time_unix_ms, context);
}

}  // namespace pharos::kv
