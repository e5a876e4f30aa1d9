// What holders hold by gRPC (proto/discovery.proto, Registration.Hold): instances that are there
// for as long as somebody holds them. A lease outlives its stream by its grace, and the agent by
// its ttl, by a clock that nobody sets. Several leases can hold one instance, each with its own
// description.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "agent/local/carried_maintenance.h"
#include "agent/local/local_agent.h"
#include "agent/local/placement.h"
#include "agent/local/store.h"
#include "base/deadline_timer.h"
#include "base/loop.h"
#include "base/random.h"
#include "proto/discovery.pb.h"
#include "rpc/registrar.h"

namespace pharos::agent {

// An instance as it was described by gRPC, in the form that the agent keeps.
ServiceDefinition MakeDefinition(const discovery::v1::InstanceSpec& instance);

struct LeaseCounts {
  uint64_t leases = 0;
  uint64_t orphans = 0;    // Of these, those that wait for their holder.
  uint64_t instances = 0;  // That are held.
  uint64_t expired = 0;    // Leases that ended without a release.
  uint64_t refused = 0;    // Opened or enlarged beyond a bound.
};

// On the control loop.
class Leases {
 public:
  // Of this agent.
  static constexpr size_t kLeasesMax = 65'536;
  static constexpr size_t kInstancesMax = 65'536;  // A shared one counts for each of its leases.
  // For how long a report of health, and any change of a large lease, may be known to this process
  // only.
  static constexpr absl::Duration kKeepDelay = absl::Seconds(1);
  static constexpr size_t kKeptAtOnceOctetsMax = size_t{64} * 1024;
  // What is left to a holder whose stream ends because a file has taken one of its instances.
  static constexpr absl::Duration kReturnDelay = absl::Seconds(2);

  // One lease's view of an instance.
  struct Holding {
    discovery::v1::InstanceSpec instance;  // With the health that this holder has reported.
    std::string output;
    uint64_t revision = 0;  // Higher for a newer description of the instance.
    uint64_t initial = 0;   // The fingerprint of this holder's first description.
    uint64_t initial_revision = 0;
    std::optional<Placement> placement;  // If the holder is in a container.

    bool has_default_id() const { return placement && placement->has_default_id; }
  };

  struct Lease {
    std::string id;
    uint32_t ttl_ms = 0;
    uint32_t grace_ms = 0;
    std::map<std::string, Holding> instances;  // By id in lower case.
    size_t octets = 0;                    // Of these, as a message that names all of them has it.
    rpc::Registrar::Session session = 0;  // 0: its holder is away.
    rpc::Registrar::Holder holder;
    CarriedMaintenance maintenance;
    bool lacks_placements = false;  // Its stored file had none.
  };

  // What is borrowed outlives this.
  Leases(LocalAgent& agent, Store& store, Loop& loop, uint64_t seed);

  // Takes up what an agent before this one kept; each lease waits for its holder.
  void Restore();
  // Stores the changes that are waiting for kKeepDelay.
  void Flush();

  // As rpc::Registrar has them.
  void Open(discovery::v1::HoldOpen request, rpc::Registrar::Holder holder,
            rpc::Registrar::OpenDone done, const Placements& placements = {});
  void Change(rpc::Registrar::Session session, const discovery::v1::HoldRequest& request,
              rpc::Registrar::Done done, const Placements& placements = {});
  void Release(rpc::Registrar::Session session, rpc::Registrar::Done done);
  void Lost(rpc::Registrar::Session session);

  // The ids of the instances of a lease; none if there is no such lease.
  std::vector<std::string> HeldBy(const std::string& lease_id) const;
  // Whether a lease holds an instance of this id.
  bool Holds(const std::string& id) const;
  // Whether somebody else may register or deregister the id; AlreadyExists while its holder is
  // there.
  absl::Status CheckFree(const std::string& id) const;
  // Something else has taken the place of what is held: a request while the holder was away, or a
  // file, of which the holder is told by the end of its stream.
  void OnTaken(const std::string& id);
  // Tells holders if the maintenance of these instances has changed. An empty ID is the node.
  void OnMaintenance(const std::vector<std::string>& ids);

  // The ID that a request means by `id`. If no service has it, it may be an alias: SERVICE@ADDRESS,
  // with the address of a container. Or it is the ID under which an instance was drained.
  // InvalidArgument if it is ambiguous.
  absl::StatusOr<std::string> ResolveId(const std::string& id) const;
  // Says how a held instance got its address.
  std::string ExplainAddress(const std::string& id) const;

  LeaseCounts counts() const;

  // For ContainerInstances. A key is an instance's ID in lower case.
  const Lease* Find(const std::string& lease_id) const;
  Lease* FindSession(rpc::Registrar::Session session);
  // The leases that hold an instance. The highest revision is first, and within one, the latest
  // report of health.
  std::vector<Lease*> OwnersOf(const std::string& key) const;
  // Whether the lease may hold the instance. `host` is that of its holder.
  absl::Status Claim(const discovery::v1::InstanceSpec& instance, const Lease* lease,
                     const std::string& host) const;
  std::vector<std::string> KeysOfAlias(const std::string& alias) const;
  // Changes the address or the ID of an instance without a request from its holder.
  void Move(const std::string& lease_id, const std::string& key,
            const discovery::v1::InstanceSpec& instance, const Placement& placement);

 private:
  struct Changes {
    // The arguments of LocalAgent::ChangeHeld.
    std::vector<LocalAgent::Held> set;
    std::vector<std::string> removed;
  };

  Lease& NewLease();
  // The first holding with the best health, which is the one in the catalog. Null if there is none.
  const Holding* Best(const std::string& key) const;
  // For a description that a lease has not had so far.
  uint64_t NextRevision(const std::string& key, uint64_t fingerprint, bool is_new_holder) const;
  absl::Status CheckRoom(size_t more) const;
  // Whether the lease may have the instance as well, or in the place of `known`.
  absl::Status CheckSize(const Lease& lease, const discovery::v1::InstanceSpec& instance,
                         const discovery::v1::InstanceSpec* known) const;
  // For an instance that has failed over. Hosts reuse container addresses, so it may ask for the ID
  // of a container that uses this agent first.
  absl::Status CheckNotReserved(const discovery::v1::InstanceSpec& instance) const;
  // Only these two change what a lease holds.
  void Put(Lease& lease, const std::string& key, Holding holding);
  void Drop(Lease& lease, const std::string& key);
  void CountAlias(const std::string& key, const Holding& holding, int change);
  // Adds or replaces an instance that Claim has allowed. Returns whether the lease has changed.
  bool Hold(Lease& lease, discovery::v1::InstanceSpec instance, const Placements& placements,
            Changes& changes);
  // Drops an instance, which stays registered if another lease holds it.
  void Unhold(Lease& lease, const std::string& key, Changes& changes);
  void Apply(Changes changes, rpc::Registrar::Done done);
  void Register(Lease& lease, discovery::v1::InstanceSpec instance, const Placements& placements,
                rpc::Registrar::Done done);
  void Deregister(Lease& lease, const std::string& id, rpc::Registrar::Done done);
  void Report(Lease& lease, const discovery::v1::HoldHealth& report, rpc::Registrar::Done done);
  // Ends the lease.
  void Erase(const std::string& lease_id, Changes& changes);
  void Disconnect(Lease& lease);
  // Sends the lease's maintenance to its holder: `always`, or if that of an instance has changed.
  void ReportMaintenance(Lease& lease, bool always);
  // Returns whether the lease's message has changed.
  bool RecordMaintenance(Lease& lease, const Holding& held);
  void SendMaintenance(const Lease& lease) const;
  // Updates the Maintenance::Subject of an instance, if it is in maintenance.
  void UpdateSubject(const std::string& id);
  // For a container that is about to get a default ID.
  void KeepMaintenanceApart(const discovery::v1::InstanceSpec& instance,
                            const Placement& placement);
  // HoldOpened.node_address, before and after any correction.
  std::string HostAddress(const Lease& lease) const;
  std::string DefaultAddress(const Lease& lease) const;
  void Keep(Lease& lease);
  void KeepChange(Lease& lease);
  void KeepLater(Lease& lease);
  void Expire(const DeadlineTimer<std::string>::Items& due);

  LocalAgent& agent_;
  Store& store_;
  Random random_;
  DeadlineTimer<std::string> expiries_;  // Of leases without a holder, by ID.
  LoopTimer keep_timer_;
  absl::flat_hash_map<std::string, std::unique_ptr<Lease>> leases_;
  absl::flat_hash_map<rpc::Registrar::Session, Lease*> sessions_;
  // By the instance's id in lower case; see OwnersOf.
  absl::flat_hash_map<std::string, std::vector<Lease*>> owners_;
  // The number of holdings for each alias and key.
  absl::flat_hash_map<std::string, std::map<std::string, int>> aliases_;
  size_t holdings_ = 0;           // Of all leases.
  std::set<std::string> unkept_;  // Ids of leases.
  rpc::Registrar::Session last_session_ = 0;
  uint64_t expired_ = 0, refused_ = 0;
};

}  // namespace pharos::agent
