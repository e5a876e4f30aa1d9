// Which leases hold which instances. Several can hold one, each with its own description. A key is
// an instance's ID in lower case. No I/O.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/status.h"
#include "agent/local/leases/placement.h"
#include "config/definition.h"
#include "proto/discovery.pb.h"
#include "rpc/requests/registrar.h"

namespace pharos::agent {

// An instance as it was described by gRPC, in the form that the agent keeps.
ServiceDefinition MakeDefinition(const discovery::v1::InstanceSpec& instance);
// Of all but its health.
uint64_t FingerprintOf(const discovery::v1::InstanceSpec& instance);
// Its size in a message that lists it.
size_t ListedBytes(const discovery::v1::InstanceSpec& instance);
absl::Status IdInUse(const std::string& id, std::string_view by);

// One lease's view of an instance.
struct Holding {
  const std::string& id() const;

  discovery::v1::InstanceSpec instance;  // With the health that this holder has reported.
  std::string output;
  uint64_t revision = 0;  // Higher for a newer description of the instance.
  uint64_t initial = 0;   // The fingerprint of this holder's first description.
  uint64_t initial_revision = 0;
  std::optional<Placement> placement;  // If the agent chooses between two addresses.
  std::vector<std::string> aliases;    // As in rpc::ChosenId.
  uint64_t arrival = 0;                // Lower for an instance that was registered earlier.
  // The reason, with its prefix, while the node of the holder's first agent is in maintenance.
  std::string node_maintenance;
  // A default ID as stored by version 0.6.0. Its only alias is rpc::ChosenId::by_address.
  bool has_earlier_id = false;
};

struct Lease {
  bool is_connected() const { return session != 0; }

  std::string id;
  uint32_t ttl_ms = 0, grace_ms = 0;
  std::map<std::string, Holding> instances;  // By key.
  size_t bytes = 0;                          // The ListedBytes of these.
  rpc::Registrar::Session session = 0;
  rpc::Registrar::Holder holder;
};

class Holdings {
 public:
  // Only these two change what a lease holds.
  void Put(Lease& lease, const std::string& key, Holding holding);
  void Drop(Lease& lease, const std::string& key);

  bool Has(const std::string& id) const;
  // The highest revision is first, and within one, the latest report of health.
  std::vector<Lease*> OwnersOf(const std::string& key) const;
  // The first holding with the best health, which is the one in the catalog. Null if there is none.
  const Holding* Best(const std::string& key) const;
  // The oldest first.
  std::vector<std::string> KeysOfAlias(const std::string& alias) const;

  // Whether the other holders allow `lease`, which may be null, to hold the instance. `host` is as
  // in rpc::Registrar::Holder.
  absl::Status Claim(const discovery::v1::InstanceSpec& instance, const Lease* lease,
                     const std::string& host) const;
  // For a description that a lease has not had so far.
  uint64_t NextRevision(const std::string& key, uint64_t fingerprint, bool is_new_holder) const;

  size_t size() const { return size_; }  // A shared instance counts for each of its leases.
  size_t instance_count() const { return owners_.size(); }

 private:
  void CountAliases(const std::string& key, const Holding& holding, int change);

  absl::flat_hash_map<std::string, std::vector<Lease*>> owners_;  // By key.
  // The number of holdings for each alias in lower case, and each key.
  absl::flat_hash_map<std::string, std::map<std::string, int>> aliases_;
  size_t size_ = 0;
};

}  // namespace pharos::agent
