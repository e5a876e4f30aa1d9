// What this node puts into the catalog: itself, and what is registered at its agent.
#pragma once

#include <algorithm>
#include <set>
#include <string>

#include "absl/status/status.h"
#include "absl/strings/match.h"
#include "agent/local/state/state.h"
#include "config/config.h"
#include "http/json/service_body.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::agent {

// The check that says whether the cluster reaches the node; never ours to take away.
inline constexpr const char* kSerfHealth = "serfHealth";

// The node with all that is not registered by anybody else: as a server, the service `consul`,
// which the zone's name servers are taken from; and that its agent is alive.
catalog::v1::Register MakeNodeRegistration(const Config& config, const std::string& node_id);

using http::MakeServiceRecord;
catalog::v1::HealthCheck MakeCheckRecord(const LocalCheck& check);

// Whether the catalog takes what the configuration registers, the node with its services and
// checks. InvalidArgument says what it does not take, and why.
absl::Status ValidateRegistration(const Config& config);

// The same for one service (without its checks), or one check, of a node.
absl::Status ValidateService(const catalog::v1::Node& node, const ServiceDefinition& service);
absl::Status ValidateCheck(const catalog::v1::Node& node, const CheckDefinition& check);

// In the following, `node` is what MakeNodeRegistration gives, and `entry` is that node in the
// catalog, or null.
const registry::NodeEntry* FindOwnNode(const registry::Snapshot& catalog,
                                       const catalog::v1::Register& node);

// Gives a server's service in `node` the name that it must have in this catalog
// (registry/snapshot/server_service.h). Returns whether the catalog has it under another.
bool NameServerService(const registry::Snapshot& catalog, catalog::v1::Register& node);

// One of the services, or of the checks, of `node`; null if none has the key's ID.
template <typename Record>
const Record* FindBuiltin(const google::protobuf::RepeatedPtrField<Record>& records,
                          const RecordKey& key) {
  const auto found = std::ranges::find_if(
      records, [&key](const Record& each) { return absl::EqualsIgnoreCase(each.id(), key.id); });
  return found == records.end() ? nullptr : &*found;
}

// The records that the agent or the catalog has.
std::set<RecordKey> ListRecords(const catalog::v1::Register& node, const LocalState& state,
                                const registry::NodeEntry* entry);

bool IsInCatalog(const registry::NodeEntry* entry, const RecordKey& key);

// Whether the catalog has the record otherwise than the agent, or only one of them has it. The
// status of serfHealth does not count, nor does output that waits for check_update_interval.
bool Differs(const RecordKey& key, const catalog::v1::Register& node, const LocalState& state,
             const registry::NodeEntry* entry);

// The maintenance checks that the catalog has and should not, or lacks for one of its services.
std::set<RecordKey> FindWrongMaintenance(const registry::NodeEntry& entry, const LocalState& state);

}  // namespace pharos::agent
