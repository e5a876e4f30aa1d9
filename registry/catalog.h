// The single writer's side of the catalog. One thread at a time uses a Catalog; any thread reads
// the snapshots that it makes.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "proto/catalog.pb.h"
#include "proto/image.pb.h"
#include "registry/records/instance_changes.h"
#include "registry/snapshot/changes.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::registry {

class Catalog {
 public:
  // `datacenter` is where nodes belong that do not say.
  explicit Catalog(std::string datacenter);
  // Continues from a snapshot, in constant time. On the thread that made it.
  explicit Catalog(const Snapshot& snapshot) : head_(snapshot) {}

  // The only way in. `index` grows with every call. All or nothing: an error (the words of
  // ValidateCommand or CheckSteering, NotFound for a reference to what is not there, or
  // AlreadyExists if `cas` does not match) leaves the catalog as it was. Deterministic: the same
  // commands at the same indexes give the same catalog everywhere.
  absl::Status Apply(uint64_t index, const catalog::v1::Command& command);

  // For a copy of the servers' catalog: a prepared query in a command may have the digest of its
  // token. Otherwise that field is ignored.
  void KeepQueryDigests() { keeps_query_digests_ = true; }
  // For a copy that has only some entries, or gets them in any order: they need not fit together.
  void SkipSteeringChecks() { checks_steering_ = false; }

  // The catalog as it now stands. Cost is that of what changed since the last call: shared
  // structure is not copied. The caller publishes it and, once no reader can hold it, destroys it
  // on this thread.
  std::unique_ptr<const Snapshot> MakeSnapshot();
  // Between snapshots: its nodes and prepared queries are up to date, its services by name are not.
  const Snapshot& head() const { return head_; }
  // A copy on which to try commands, in constant time. It lacks the unpublished changes, which
  // during a replay of the log are as large as the catalog, so only its head() may be used.
  Catalog MakeTrial() const;
  // What changed between the last two calls of MakeSnapshot.
  const Changes& changes() const { return changes_; }

  // Before the records of an image. Keeps only the nodes, so that the image's can share with them.
  void BeginImage(std::string datacenter);
  // Takes over what an image says (registry/copies/image.h), each record once and at its own index.
  // The name of a service's index goes to the service of that name, if it has instances. A record
  // that equals the one in `former`, or that of the node which it replaces, is shared and not
  // copied. The pieces of a node are gathered in `entry`, which is null before the first and after
  // the last.
  absl::Status AddFromImage(const catalog::v1::ImageNode& node, bool is_last,
                            std::unique_ptr<NodeEntry>& entry);
  absl::Status AddFromImage(const catalog::v1::ImageQuery& query, const Snapshot& former);
  absl::Status AddFromImage(const catalog::v1::ImageEntry& entry, const Snapshot& former);
  void AddFromImage(const catalog::v1::ImageServiceIndex& index);
  absl::Status AddFromImage(const acl::v1::ImageAcl& record, const Snapshot& former);
  // After the image's nodes, and before the indexes of its services: removes the other nodes.
  void KeepImageNodes(const absl::flat_hash_set<const Node*>& kept, uint64_t extinction_index);
  // After all records: the indexes of the whole. What was added is part of the next snapshot.
  void FinishImage(const catalog::v1::ImageHeader& header);

  // For a catalog that is put together from parts; `state` has an index.
  void ReplaceAcl(uint64_t index, acl::State state);

  // Every index of the whole and of its services becomes `index`: all of it changed there.
  void MoveTo(uint64_t index);
  // Makes the changes up to the next snapshot those from another catalog to this one, which takes
  // its place.
  void Supersede(const Snapshot& before);

 private:
  // What happened to a service since the last snapshot.
  struct ServiceChange {
    InstanceChanges instances;
    uint64_t index = 0;  // Of its last change.
  };
  // What is to be seen by the next snapshot. Bounded by what one batch of commands touches.
  using ServiceChanges = absl::flat_hash_map<std::string, ServiceChange>;  // By lower-case name.
  struct Unpublished {
    ServiceChanges services;
    ServiceChanges connect;
    absl::flat_hash_set<std::string> nodes;    // Names in lower case.
    absl::flat_hash_set<std::string> steered;  // The same, of resolvers and splitters.
    // How many addresses more, or fewer, are in each network (registry/records/network_key.h).
    absl::flat_hash_map<std::string, int> networks;

    void Append(Unpublished later);
  };

  absl::Status ApplyBatch(uint64_t index, const catalog::v1::Batch& batch);
  absl::Status ApplyOne(uint64_t index, const catalog::v1::Command& command);
  absl::Status Register(uint64_t index, const catalog::v1::Register& change);
  void Deregister(uint64_t index, const catalog::v1::Deregister& change);
  absl::Status SetQuery(uint64_t index, const catalog::v1::SetPreparedQuery& change);
  absl::Status DeleteQuery(uint64_t index, const std::string& id);
  // Takes the query (null: none) out of what finds it by name, or puts it in.
  void IndexQuery(const PreparedQuery* query, const Ref<const PreparedQuery>* after);
  absl::Status ChangeEntry(uint64_t index, const catalog::v1::Command& command,
                           const EntryChange& change);

  // Puts the entry in place of the one before (null: none) and brings all that depends on it up to
  // date: instances of services, addresses, indexes.
  void Replace(uint64_t index, const NodeEntry* before, std::unique_ptr<NodeEntry> after);
  // In these two, a missing entry is an empty one.
  void CountChecks(const std::string& lower_name, const NodeEntry& before, const NodeEntry& after);
  void UpdateInstances(uint64_t index, const NodeEntry& before, const NodeEntry& after);
  // Asks the processor for what an update of these services reads, so that the waits for memory
  // overlap.
  void Prefetch(const PersistentList<Ref<const Service>>& services) const;
  // The same for one of a node's services (null: is not there): `instance` is what it now is, null
  // when one of its checks has changed, but not in status.
  void UpdateInstance(uint64_t index, const Ref<const Node>& node, const Ref<const Service>* was,
                      const Ref<const Service>* is, const Ref<const Instance>& instance);
  // Keeps the index of addresses true for a node or a service that changes (null: is not there).
  template <typename T>
  void UpdateAddress(const T* before, const Ref<const T>* after);
  void FinishService(const std::string& name, ServiceChange& change);
  void FinishSteered(const std::string& name);
  void SetServiceSlot(const std::string& name, ServiceSlot slot);
  void FinishConnect(const std::string& name, ServiceChange& change);
  // Keeps the counts of tags and instances true for a service that changes (null: is not there).
  void CountService(const ServiceEntry* before, const ServiceEntry* after);
  // The same for the lists of names.
  void ListService(const ServiceEntry* before, const ServiceEntry* after,
                   std::span<const InstanceChange> changes);

  SelectionPool selections_;
  Snapshot head_;
  Identity epoch_;        // A copy of the catalog gets another.
  bool changed_ = false;  // Whether the command being applied has changed anything so far.
  Unpublished unpublished_;
  Changes changes_;
  // What differs from the catalog before this one, which no index tells.
  bool superseded_ = false;
  bool keeps_query_digests_ = false;
  bool checks_steering_ = true;
};

}  // namespace pharos::registry
