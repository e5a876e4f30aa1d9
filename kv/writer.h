// The single writer's side of the store. Deterministic: the same requests and catalog changes at
// the same indexes give the same store on every server. Whatever depends on a clock is decided by
// the leader (kv/timers.h) and arrives as a request.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "kv/node_sessions.h"
#include "kv/operations.h"
#include "kv/store.h"
#include "proto/catalog.pb.h"
#include "proto/kv.pb.h"
#include "registry/catalog.h"

namespace pharos::kv {

// What has happened that the leader's timers follow.
struct TimerEvents {
  std::vector<std::pair<std::string, int64_t>> sessions;     // New ones, with their TTL in ms.
  std::vector<std::string> ended_sessions;                   // Their IDs.
  std::vector<std::pair<std::string, int64_t>> lock_delays;  // By session, in ms.
};

class Writer {
 public:
  // One entry of the log while it is applied.
  struct Context {
    uint64_t log_index;
    registry::Catalog& catalog;
    // Gets the commands that were applied to `catalog`, for agents that have no store.
    std::vector<catalog::v1::Command>& catalog_changes;
  };

  explicit Writer(Store store = {});

  const Store& store() const { return store_; }

  // `request` IsKnown. The result gets its records through `records`, and none if that is null.
  v1::Result Apply(const v1::Request& request, const Context& context, Records* records);
  // Ends the sessions whose node or checks the command has removed or made critical.
  void OnCatalogChanged(const catalog::v1::Command& command, const Context& context);
  // Updates the checks and deletes the queries that depend on sessions. Call it at the end of each
  // entry, which is where client agents apply these changes.
  void FinishEntry(const Context& context);

  // Takes another store in this one's place: that of a Raft snapshot as it is, or that of a backup
  // that is restored at `log_index`. A backup without internal entries leaves the current ones.
  void Replace(Store store);
  void Restore(Store backup, uint64_t log_index);

  bool has_changes() const { return is_changed_; }
  Changes TakeChanges();
  TimerEvents TakeTimerEvents() { return std::exchange(events_, {}); }
  // Frees some of what large deletes have left, in a few milliseconds. False if there was nothing.
  bool FreeGarbage();

 private:
  uint64_t IndexAt(const Context& context) const { return context.log_index + store_.index_offset; }
  void ApplyTransaction(const v1::Request& request, const Context& context, Records* records,
                        v1::Result& result);
  Outcome WriteKey(const v1::Operation& operation, uint64_t index);
  Outcome Lock(const Entry* before, const v1::Operation& operation, Entry::Fields& fields) const;
  void Set(const Entry* before, Entry::Fields fields, uint64_t index);
  void Delete(const Entry& entry, uint64_t index);
  void DeleteTree(const std::string& prefix, uint64_t index);
  Outcome SetInternal(const v1::SetInternal& change, uint64_t index);
  void RaiseIndex(uint64_t minimum, const Context& context);

  Outcome CreateSession(const v1::Session& given, int64_t time_unix_ms, const Context& context);
  void EndSession(const std::string& id, int64_t time_unix_ms, const Context& context);
  void ApplyUpkeep(const v1::Request& request, const Context& context);
  void CheckSessionsOf(const std::string& node, int64_t time_unix_ms, const Context& context);
  void UpdateChecksOf(const v1::Session& changed, int64_t time_unix_ms, const Context& context);
  void DeleteQueriesOfEndedSessions(const Context& context);

  Store store_;
  std::map<std::string, NodeSessions> sessions_by_node_;          // In lower case.
  std::map<std::string, std::vector<std::string>> delayed_keys_;  // By session.
  std::map<std::string, int64_t> just_ended_;                     // IDs, with the time.
  // Sessions with updates_checks that this entry has created or ended, with the time.
  std::vector<std::pair<v1::Session, int64_t>> check_updates_;
  bool is_changed_ = false;
  Changes changes_;
  TimerEvents events_;
  std::vector<Entries> garbage_;
};

}  // namespace pharos::kv
