// What the catalog's and health's reads share: which nodes and instances a request is about.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "absl/strings/string_view.h"
#include "http/api/api.h"
#include "http/api/read_options.h"
#include "http/filter/record_schemas.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// Whether the node has all the metadata asked for.
bool HasMeta(const registry::Node& node, const TextPairs& wanted);
// Whether the instance has all the tags asked for, without regard to case.
bool HasTags(const registry::Service& service, const std::vector<std::string>& wanted);

// The nodes with the rarest pair of the metadata. Nothing if none is asked for.
std::optional<registry::NodeIndex::Candidates> CandidateNodes(const registry::Snapshot& snapshot,
                                                              const ReadScope& scope);
// All nodes that have the metadata and may be seen, by name.
std::vector<const registry::NodeEntry*> NodesWith(const registry::Snapshot& snapshot,
                                                  const ReadScope& scope);
// The same, but it may leave out nodes whose checks all pass.
std::vector<const registry::NodeEntry*> FailingNodesWith(const registry::Snapshot& snapshot,
                                                         const ReadScope& scope);
// The services whose name may be seen in some spelling, in no order. Their instances may be hidden.
std::vector<const registry::ServiceEntry*> ServicesSeenBy(const registry::Snapshot& snapshot,
                                                          const Access& access);
// All instances of those, hidden ones too. The instances of one service follow each other.
std::vector<const registry::Instance*> InstancesOfSeenServices(const registry::Snapshot& snapshot,
                                                               const Access& access);
// The instances of a service that have the tags, on nodes that have the metadata, and may be seen,
// by node name and service id.
std::vector<const registry::Instance*> InstancesWith(const registry::Snapshot& snapshot,
                                                     const std::string& lower_service,
                                                     const ReadScope& scope);
// The same of what takes connections for the service in a mesh, and of the gateways that let it in.
std::vector<const registry::Instance*> ConnectInstancesWith(const registry::Snapshot& snapshot,
                                                            const std::string& lower_service,
                                                            const ReadScope& scope);
std::vector<const registry::Instance*> IngressInstancesWith(const registry::Snapshot& snapshot,
                                                            const std::string& lower_service,
                                                            const ReadScope& scope);
// For Reading::cost: of writing what belongs to a service or a node (null: none), and of examining
// every instance and node.
size_t CostOf(const registry::ServiceEntry* service);
size_t CostOf(const registry::NodeEntry* node);
size_t CostOfScan(const registry::Snapshot& snapshot);
// Of examining the instances of ServicesSeenBy.
size_t CostOfSeenServices(const registry::Snapshot& snapshot, const acl::Authorizer& authorizer);
// Counts a read of a service's instances.
void CountServiceQuery(Api& api, AskedIn asked_in, const std::string& service,
                       const ReadScope& scope);
// The node of an instance with all that is on it.
const registry::NodeEntry& EntryOf(const registry::Snapshot& snapshot, const registry::Node& node);
// The checks of an instance as filters see them; the views borrow from `checks` and `instance`.
std::vector<CheckView> ViewsOf(const std::vector<const registry::HealthCheck*>& checks,
                               const registry::Instance& instance);
// The node of a name or an id; null when there is none.
const registry::NodeEntry* FindNodeByNameOrId(const registry::Snapshot& snapshot,
                                              const std::string& name_or_id);

}  // namespace pharos::http
