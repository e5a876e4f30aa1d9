// The records that make up a part of the catalog (registry/snapshot/topic.h), each with a key, so
// that a part can be sent in pieces and then change by change. Under a guard or a pin.
//
// A service's records are its resolver, its splitter and its instances. A node's are the node and,
// for a whole node, its services. Each service travels with its checks, inside its node with that
// node's checks. The other parts have all prepared queries, all ingress gateways, or all ACL
// records without their secrets.
#pragma once

#include <cstddef>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>

#include "absl/functional/function_ref.h"
#include "proto/image.pb.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::registry {

// A node's name and a service's ID in lower case, with an empty ID for the node itself. For a
// resolver or a splitter, an empty group and its kind. For other records, their kind and their ID.
// Keys travel between agents, so their form never changes.
struct PartKey {
  std::string group, id;

  friend bool operator==(const PartKey&, const PartKey&) = default;
  friend bool operator<(const PartKey& a, const PartKey& b) {
    return std::tie(a.group, a.id) < std::tie(b.group, b.id);
  }
};
inline constexpr char kQueryGroup[] = "q", kGatewayGroup[] = "g", kPolicyGroup[] = "p",
                      kRoleGroup[] = "r", kTokenGroup[] = "t", kBootstrapGroup[] = "b";

// Of a record that is not a node.
PartKey KeyOfRecord(const catalog::v1::ImageRecord& record);

// Whether the topic names a part, and whether that part consists of nodes and their services.
bool IsPart(const Topic& topic);
bool HasNodes(const Topic& topic);

// Visits the keys of a part that has nodes, in order from `from`, until `visit` returns false.
void ForEachNodeKey(const Snapshot& snapshot, const Topic& topic, const PartKey& from,
                    absl::FunctionRef<bool(const PartKey&)> visit);
// The keys of any other part.
std::set<PartKey> RecordKeys(const Snapshot& snapshot, const Topic& topic);

// Adds records of one part to a chunk. Everything is borrowed.
class PartWriter {
 public:
  // Takes the names of a node and a service. The first is empty for a resolver or a splitter, and
  // the second for a node alone.
  using MayRead = std::function<bool(std::string_view, std::string_view)>;

  // Without `may_read`, all nodes and services are written.
  PartWriter(const Snapshot& snapshot, const Topic& topic, catalog::v1::ImageChunk& chunk,
             MayRead may_read = nullptr);

  // False if the part has no such record, or it may not be read.
  bool Add(const PartKey& key);
  size_t bytes() const { return bytes_; }

 private:
  bool AddOfNode(const PartKey& key);
  void CopySteering(const PartKey& key, catalog::v1::ImageRecord& to) const;
  void AddChecks(const NodeEntry& entry, std::string_view service_id);

  const Snapshot& snapshot_;
  const Topic& topic_;
  catalog::v1::ImageChunk& chunk_;
  const MayRead may_read_;
  const NodeEntry* last_entry_ = nullptr;
  catalog::v1::ImageNode* last_node_ = nullptr;
  size_t bytes_ = 0;
};

catalog::v1::ImageChunk WholePart(const Snapshot& snapshot, const Topic& topic);

// A record that may differ between two snapshots. An instance is reported as it was and as it is.
struct PartChange {
  Topic topic;
  PartKey key;
  std::string_view node = {}, service = {};  // In a part that has nodes, as for MayRead.
  bool is_removed = false;                   // In any other part.
};
// The cost depends on the differences.
void ForEachPartChange(const Snapshot& before, const Snapshot& now,
                       absl::FunctionRef<void(const PartChange&)> visit);

}  // namespace pharos::registry
