// What is registered at this agent: its services, their checks and the node's own, with what the
// checks say. Values of the control loop.
#pragma once

#include <compare>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/times.h"
#include "config/definition.h"
#include "registry/records/types.h"

namespace pharos::agent {

// Where a registration came from, and so what takes it away: a reload takes what is no longer in
// the files, the end of a lease what was held by it, and nothing else does but a request.
enum class Source : uint8_t { kConfig, kApi, kLease };

struct LocalService {
  ServiceDefinition definition;
  Source source = Source::kApi;
};

struct LocalCheck {
  CheckDefinition definition;
  Source source = Source::kApi;
  std::string type;  // http, tcp, ttl ... maintenance, lease
  registry::Health status = registry::Health::kCritical;
  std::string output;
  bool has_reported = false;
  MonotonicTime critical_since = MonotonicTime::InfiniteFuture();  // Of a critical one.
};

// Names one of this node's records in the catalog, which ignores the case of IDs.
struct RecordKey {
  enum class Kind : uint8_t { kNode, kService, kCheck };
  static RecordKey Node() { return {}; }
  static RecordKey Service(std::string_view id);
  static RecordKey Check(std::string_view id);

  Kind kind = Kind::kNode;
  std::string id;  // In lower case.
  friend std::strong_ordering operator<=>(const RecordKey&, const RecordKey&) = default;
};

struct LocalState {
  std::map<std::string, LocalService> services;  // By id; changed by SetService and EraseService.
  std::map<std::string, LocalCheck> checks;      // By id; changed by SetCheck and EraseCheck.
  // Ids of checks whose output alone has changed, and waits for check_update_interval.
  std::set<std::string> changed_outputs;
  std::map<std::string, std::set<std::string>> check_ids;  // By the id of their service.
  // Ids of services by themselves in lower case, in the order of registration.
  std::map<std::string, std::vector<std::string>> service_spellings;
  std::map<std::string, std::string> check_spellings;  // Ids of checks by themselves in lower case.
  // Records that the catalog must be told of. The next four add to it, and SyncPlanner empties it.
  std::set<RecordKey> changed;
  // False while stored registrations cannot be read. What only the catalog has may be one of them.
  bool is_complete = true;

  void SetService(LocalService service);
  // Its checks must have been erased.
  void EraseService(const std::string& id);
  LocalCheck& SetCheck(LocalCheck check);
  void EraseCheck(const std::string& id);
  const LocalService* FindService(const std::string& id) const;
  // The check that the catalog takes for the same as one of this id: it does not regard case.
  const LocalCheck* FindCheckLike(const std::string& id) const;
  // Those of a service, or (of an empty id) of the node, by id.
  std::vector<const LocalCheck*> ChecksOf(const std::string& service_id) const;
  // The IDs of the services that deregister_critical_service_after removes now.
  std::set<std::string> LongCritical(MonotonicTime now) const;
};

// The checks that put a service, or with an empty id the node, into maintenance.
std::string MaintenanceCheckId(const std::string& service_id);
// The check that says how an instance does that is held by a lease.
std::string LeaseCheckId(const std::string& service_id);
LocalCheck MakeMaintenanceCheck(const std::string& service_id, const std::string& reason);

}  // namespace pharos::agent
