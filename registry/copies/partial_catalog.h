// Some parts of a datacenter's catalog, each as it was last told, put together as a catalog of
// their own: what an agent knows of a datacenter that it was asked about. One thread, the writer's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "proto/image.pb.h"
#include "proto/peer.pb.h"
#include "registry/catalog.h"
#include "registry/copies/part_records.h"
#include "registry/snapshot/snapshot.h"
#include "registry/snapshot/topic.h"

namespace pharos::registry {

class PartialCatalog {
 public:
  // `translate`: nodes and instances are reached at their WAN addresses (`translate_wan_addrs`).
  PartialCatalog(std::string datacenter, bool translate);

  // Applies the next update of a part. Nodes take effect at once, and other records with the first
  // update that has no `more`. Returns how many records were left out as invalid.
  size_t Update(const Topic& topic, const peer::v1::PartUpdate& update);
  void Remove(const Topic& topic);
  // A change of a node and what is on it that is made here alone, until the part of that whole node
  // is sent whole again; false if no catalog takes it.
  bool ApplyLocally(const catalog::v1::Command& command);

  // The encoded size of all parts.
  size_t bytes() const { return bytes_; }
  // As it now stands; index 1 when it is empty.
  std::unique_ptr<const Snapshot> MakeSnapshot();
  // What changed between the last two calls of that.
  const Changes& changes() const { return catalog_.changes(); }

 private:
  struct Record {
    size_t bytes = 0;
    uint64_t pass = 0;  // In which it was last received.
  };
  // nullopt: removed.
  using Waiting = std::map<PartKey, std::optional<catalog::v1::ImageRecord>>;
  struct Part {
    // A service's key is always preceded by that of its node.
    std::map<PartKey, Record> records;
    Waiting waiting;
    uint64_t pass = 0;  // How often the whole part has begun to arrive.
    bool is_in_pass = false;
  };

  bool Apply(const catalog::v1::Command& command);
  void Note(Part& part, const PartKey& key, size_t bytes);
  void Forget(Part& part, const PartKey& key);
  bool AddNode(catalog::v1::ImageNode node, Part& part);
  bool AddSteering(const Topic& topic, const catalog::v1::ImageRecord& record, Part& part);
  void RemoveOfNode(const Topic& topic, Part& part, const PartKey& key);
  void RemoveNode(Part& part, const std::string& node);
  // Removes the service from the catalog, unless another part has it.
  void ReleaseService(Part& part, const PartKey& key);
  size_t ApplyWaiting(const Topic& topic, Part& part);
  size_t ApplyAcls(const Waiting& changes, bool is_whole);

  const bool translate_;
  Catalog catalog_;
  uint64_t index_ = 1;
  size_t bytes_ = 0;
  std::map<Topic, Part> parts_;
  std::map<std::string, std::set<const Part*>> parts_by_node_;  // An index of `parts_`.
};

}  // namespace pharos::registry
