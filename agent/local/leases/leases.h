// The leases of Registration.Hold (proto/discovery.proto): instances that are registered for as
// long as a stream holds them. A lease outlives its stream by its grace, and the agent by its ttl.
// One thread; all I/O goes through Parts.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "agent/local/leases/holdings.h"
#include "agent/local/state/maintenance.h"
#include "base/containers/deadline_queue.h"
#include "base/random.h"

namespace pharos::agent {

struct LeaseCounts {
  uint64_t leases = 0;
  uint64_t orphans = 0;    // Of these, those that wait for their holder.
  uint64_t instances = 0;  // That are held.
  uint64_t expired = 0;    // Leases that ended without a release.
  uint64_t refused = 0;    // Opened or enlarged beyond a bound.
};

struct HeldInstance {
  ServiceDefinition service;  // Without checks.
  registry::Health health = registry::Health::kPassing;
  std::string output;
};

struct HeldChanges {
  std::vector<HeldInstance> set = {};
  std::vector<std::string> removed = {};
  // From a removed ID to one that is set.
  std::vector<std::pair<std::string, std::string>> renamed = {};
  std::set<std::string> names = {};  // The aliases of new instances.
};

class Leases {
 public:
  // Of this agent.
  static constexpr size_t kLeasesMax = 65'536;
  static constexpr size_t kInstancesMax = 65'536;  // A shared one counts for each of its leases.
  // For how long a report of health, and any change of a large lease, may be known to this process
  // only.
  static constexpr absl::Duration kKeepDelay = absl::Seconds(1);
  static constexpr size_t kKeptAtOnceBytesMax = size_t{64} * 1024;
  // What is left to a holder whose stream ends because a file has taken one of its instances.
  static constexpr absl::Duration kReturnDelay = absl::Seconds(2);

  using Done = rpc::Registrar::Done;
  using Session = rpc::Registrar::Session;

  // What is borrowed outlives this.
  struct Parts {
    const LocalState& state;
    Store& store;
    Maintenance& maintenance;
    const Clock& clock;
    std::string node_address;
    std::function<uint64_t()> catalog_index;
    std::function<void(HeldChanges)> change;  // Applies them to `state`.
    // Tells the catalog of that. `ids` are those that were set; after InvalidArgument, none of them
    // is registered. If the servers' state is full, `done` gets that error, but the change stays.
    std::function<void(std::vector<std::string> ids, Done done)> publish;
    // Sets an instance's health in `state` and in the catalog.
    std::function<void(HeldInstance, Done done)> report_health;
    std::function<void(absl::Duration)> set_timer;  // For OnTimer. It replaces the one before.
  };

  Leases(Parts parts, uint64_t seed) : parts_(std::move(parts)), random_(seed) {}

  // Loads the stored leases, each of which waits for its holder. Call it with the result of
  // Maintenance::Load, once the other stored services are registered.
  void Restore(const std::map<std::string, std::string>& node_reasons);
  // Stores the changes that are waiting for kKeepDelay.
  void Flush();
  void OnTimer();

  // As in rpc::Registrar. AddressChooser provides the placements.
  void Open(discovery::v1::HoldOpen request, const rpc::FactsByKey& facts,
            const Placements& placements, rpc::Registrar::Holder holder,
            rpc::Registrar::OpenDone done);
  void Change(Session session, const discovery::v1::HoldRequest& request,
              const rpc::FactsByKey& facts, const Placements& placements, Done done);
  void Release(Session session, Done done);
  void Lost(Session session);
  // Corrects a default address.
  void Move(Lease& lease, const std::string& key, const std::string& address,
            const Placement& placement);

  // An operator's request for any service, or with an empty ID for the node. An empty reason ends
  // maintenance. The caller tells the catalog.
  void SetMaintenance(const std::string& id, const std::string& reason);
  // Something else has taken the place of what is held: a request while the holder was away, or a
  // file, of which the holder is told by the end of its stream.
  void OnTaken(const std::string& id);

  const std::string& node_address() const { return parts_.node_address; }
  const Holdings& holdings() const { return holdings_; }
  const Lease* Find(const std::string& lease_id) const;
  const Lease* FindSession(Session session) const { return LeaseOf(session); }
  // Whether somebody else may register or deregister the ID; AlreadyExists while its holder is
  // there.
  absl::Status CheckFree(const std::string& id) const;
  // The services that a request or a file may mean by `name`: the one with that ID, or else the
  // containers' instances with that alias, the oldest first.
  std::vector<std::string> FindIds(const std::string& name) const;
  // The first of these, for a check of the files. The service's name means only the container that
  // has the first place, because such a check often names its published port.
  std::optional<std::string> FindChecked(const std::string& name) const;
  LeaseCounts counts() const;

 private:
  Lease* LeaseOf(Session session) const;
  Lease& NewLease();
  // Whether the lease, which may be null, may hold the instance.
  absl::Status Claim(const discovery::v1::InstanceSpec& instance, const Lease* lease,
                     const std::string& host) const;
  absl::Status CheckRoom(size_t more) const;
  absl::Status CheckOpen(const discovery::v1::HoldOpen& request, const std::string& host) const;
  // Adds or replaces an instance that Claim has allowed. Returns whether the lease has changed.
  bool Hold(Lease& lease, discovery::v1::InstanceSpec instance, const rpc::FactsByKey& facts,
            const Placements& placements, HeldChanges& changes);
  uint64_t NextArrival(const std::string& service, const rpc::ChosenId& names);
  // A container's new instance replaces what stood for it by address: an instance whose holders are
  // away, with its checks, and a maintenance record.
  void TakeOverAddress(Lease& lease, const rpc::ChosenId& names, Holding& holding,
                       HeldChanges& changes);
  // Drops an instance, which stays registered if another lease holds it.
  void Unhold(Lease& lease, const std::string& key, HeldChanges& changes);
  void Apply(HeldChanges changes, Done done);
  void Register(Lease& lease, const discovery::v1::InstanceSpec& instance,
                const rpc::FactsByKey& facts, const Placements& placements, Done done);
  void Deregister(Lease& lease, const std::string& id, Done done);
  void ReportHealth(Lease& lease, const discovery::v1::HoldHealth& report, Done done);
  // Ends the lease.
  void Erase(const std::string& lease_id, HeldChanges& changes);
  void Disconnect(Lease& lease);
  void Expire(const std::vector<std::string>& lease_ids);
  void ExpireIn(const Lease& lease, absl::Duration delay);
  void SetTimer();

  // Sends the holder its instances' maintenance and default address.
  void Tell(const Lease& lease) const;
  // The maintenance of an instance has changed. Tells and stores all of its leases but `except`.
  void TellOwners(const std::string& key, const Lease* except);
  // HoldOpened.node_address. With `is_tested`, the address that all its instances have got, if any.
  std::string DefaultAddress(const Lease& lease, bool is_tested) const;

  void Keep(Lease& lease);
  void KeepChange(Lease& lease);
  void KeepLater(Lease& lease);

  const Parts parts_;
  Random random_;
  absl::flat_hash_map<std::string, std::unique_ptr<Lease>> leases_;
  absl::flat_hash_map<Session, Lease*> sessions_;
  Holdings holdings_;
  DeadlineQueue<std::string> expiries_;  // Of leases without a holder, by ID.
  std::set<std::string> unkept_;         // IDs of leases.
  MonotonicTime keep_at_ = MonotonicTime::InfiniteFuture(), timer_at_ = keep_at_;
  Session last_session_ = 0;
  uint64_t last_arrival_ = 0, expired_ = 0, refused_ = 0;
};

}  // namespace pharos::agent
