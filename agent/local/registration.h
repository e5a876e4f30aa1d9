// What this node puts into the catalog: itself, and what is registered at its agent.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "agent/local/state.h"
#include "config/config.h"
#include "http/json/service_body.h"
#include "proto/catalog.pb.h"
#include "registry/snapshot.h"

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

// `node`, and everything of the state.
catalog::v1::Register MakeRegistration(const catalog::v1::Register& node, const LocalState& state);

// Gives checks whose new output waits the output that `entry` has, so that a sync leaves them
// alone.
void KeepWaitingOutputs(const registry::NodeEntry& entry, const LocalState& state,
                        catalog::v1::Register& wanted);

// One command that makes the catalog's entry of this node (null: there is none) what is wanted:
// what differs is registered anew, what is not wanted removed; but its serfHealth is left as it is.
// nullopt when nothing differs.
std::optional<catalog::v1::Command> MakeSync(const registry::NodeEntry* entry,
                                             const catalog::v1::Register& wanted);

// The id of an instance that a lease holds, and whose record or health in `entry` was written after
// `index` and is not as in `state`.
std::optional<std::string> FindChangedHeld(const registry::NodeEntry& entry,
                                           const LocalState& state, uint64_t index);

// A batch that brings the maintenance checks of `entry` in line with `state`, and nothing else. An
// empty command if they agree.
catalog::v1::Command MakeMaintenanceSync(const registry::NodeEntry& entry,
                                         const catalog::v1::Node& node, const LocalState& state);

}  // namespace pharos::agent
