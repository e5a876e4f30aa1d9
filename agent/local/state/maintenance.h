// Maintenance mode of the node and of its services. Each ID has a stored record of its last
// request, and a critical check in LocalState while that is a drain. The record of a leased
// instance outlasts the instance, for a while. An empty ID means the node. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "agent/local/state/state.h"
#include "agent/local/state/store.h"
#include "base/clock.h"

namespace pharos::agent {

// Starts the reason of an instance whose first agent's node is in maintenance. That is no record.
inline constexpr std::string_view kNodeMaintenancePrefix = "Its node is in maintenance: ";

class Maintenance {
 public:
  // How long, and for how many IDs, records are kept after their instance has gone.
  static constexpr absl::Duration kRememberedFor = absl::Minutes(10);
  static constexpr size_t kRememberedMax = 65'536;

  struct Record {
    std::string reason;    // Empty: maintenance was ended.
    uint64_t time_ms = 0;  // Since 1970. In Merge, 0 means now.
    std::string service;   // Whoever may write it may end the maintenance. Empty if unknown.
    std::vector<std::string> aliases = {};  // As in rpc::ChosenId.
  };

  Maintenance(LocalState& state, Store& store, const Clock& clock)
      : state_(state), store_(store), clock_(clock) {}

  // Reads the files. Nothing is in maintenance before Resume. Returns, by ID, the reasons with
  // kNodeMaintenancePrefix, which version 0.6.0 stored here and which belong in the leases.
  std::map<std::string, std::string> Load();

  // Null if there is none.
  const Record* Find(const std::string& id) const;
  // Of the instances that have gone and had this alias, the one that was drained last.
  std::optional<std::string> FindSuspended(const std::string& alias) const;
  // An operator's request; an empty reason ends maintenance. A second drain keeps the first reason.
  void Request(const std::string& id, const std::string& reason,
               const std::vector<std::string>& aliases = {});
  // The later record wins, and a drain if both have the same time. Returns whether this one has.
  bool Merge(const std::string& id, Record record);

  // The ID is registered: sets or removes its check. Without a drain, `node_reason` applies.
  void Resume(const std::string& id, const std::string& node_reason = "");
  // The same for all registered services whose records were loaded.
  void ResumeAll();
  // The instance's last lease has ended: removes its check, and keeps its record.
  void Suspend(const std::string& id);
  // A damaged file counts as a drain, once a service matches its name. Call it before Resume.
  void OnServiceAdded(const std::string& id);

  // These drop records and their files, but no checks.
  void Forget(const std::string& id);
  void ForgetIfSuspended(const std::string& id);
  void ForgetOld();

 private:
  struct Entry {
    Record record;
    std::optional<MonotonicTime> gone_since;  // Unless its instance is registered.
  };

  bool IsOld(const Entry& entry) const;
  // The clock's time, but later than the ID's record.
  uint64_t NextTime(const std::string& id) const;
  void Set(const std::string& id, Record record);

  LocalState& state_;
  Store& store_;
  const Clock& clock_;
  std::map<std::string, Entry> entries_;  // By ID.
  std::set<std::string> damaged_;         // File names that no service has matched yet.
};

}  // namespace pharos::agent
