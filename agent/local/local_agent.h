// The agent's own side of the catalog: what is registered at it, the checks that are run for that,
// and the catalog kept in step with both. Runs on the control loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "acl/access_control.h"
#include "agent/checks/runner.h"
#include "agent/local/aliased_nodes.h"
#include "agent/local/check_reports.h"
#include "agent/local/leases/address_chooser.h"
#include "agent/local/leases/leases.h"
#include "agent/local/local_registry.h"
#include "agent/local/state/registration_tokens.h"
#include "agent/local/state/state.h"
#include "agent/local/state/store.h"
#include "agent/local/sync/catalog_sync.h"
#include "base/check.h"
#include "base/clock.h"
#include "base/subscription.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/catalog/catalog_access.h"
#include "config/config.h"
#include "proto/catalog.pb.h"

namespace pharos::agent {

class LocalAgent {
 public:
  // Called on the control loop, once the catalog has the change or, when it cannot be reached,
  // once that is known: what was registered stays, and is synced as soon as it can be.
  using Done = std::function<void(absl::Status)>;

  // Registers the node, what its configuration has and what was kept, and waits
  // until the catalog has it. `loop`, `catalog`, `clock` and `access` outlive this; without the
  // last, nobody is asked who may register what. `goes_on`: the program was started anew a moment
  // ago, and until a check has run, it is what the catalog says of it. `on_demand`: the cache of an
  // on-demand agent, which outlives this.
  static absl::StatusOr<std::unique_ptr<LocalAgent>> Start(
      Loop& loop, const Config& config, const std::string& node_id, cluster::CatalogAccess& catalog,
      const Clock& clock, const acl::AccessControl* access = nullptr, bool goes_on = false,
      cluster::PartCache* on_demand = nullptr);
  // Ends every check. What is registered stays in the catalog.
  void Stop();
  ~LocalAgent();

  // From other threads: takes on the services, checks and metadata of a new configuration, which
  // ValidateRegistration finds right, and waits until the catalog has them, if it can be reached.
  // (With -dev, what was registered by request is dropped.)
  void Reload(const Config& config);
  // From another thread: the catalog is not told anything any more, as this node goes from it.
  void Leave();

  // From another thread; as CatalogSync::AcknowledgeVia.
  void AcknowledgeVia(const std::shared_ptr<WorkQueue>& dns) {
    loop_.PostAndWait([&] { sync_->AcknowledgeVia(dns); });
  }

  // From another thread; as CheckRunner::SetDrain.
  void SetDrain(CheckRunner::Drain drain) {
    loop_.PostAndWait([&] { runner_->SetDrain(std::move(drain)); });
  }

  // From any thread: the catalog is compared with what is registered here as soon as can be, as it
  // may have missed something.
  void SyncSoon();
  // From any thread: calls `done` on the control loop once the first sync has ended and the node
  // counts as alive, or that has failed.
  void WhenFirstSynced(std::function<void()> done);

  // From another thread: calls `tick` every `interval` on the control loop, at once for the
  // first time. The token ends before this, on another thread.
  Subscription Every(absl::Duration interval, std::function<void()> tick);

  // Work for the control loop, where everything below is called.
  Loop& loop() { return loop_; }

  const LocalState& state() const {
    CHECK(loop_.IsOwner());
    return state_;
  }
  const std::string& node_name() const { return node_.node().name(); }
  const catalog::v1::Node& node() const { return node_.node(); }
  const acl::AccessControl* access() const { return access_; }  // Null: there is none.
  RunnerCounts check_counts() const { return runner_->Counts(); }
  // How it went to keep the catalog in step (catalog_sync.h).
  uint64_t sync_failures() const { return sync_->failures(); }
  const std::string& sync_error() const { return sync_->error(); }
  MonotonicTime last_sync() const { return sync_->last(); }

  // Each of the following is done as a whole or, with an error, not at all: InvalidArgument for
  // what the catalog would never take, AlreadyExists for a service or a check that a lease holds
  // while its holder is there. The exception is Internal: the change is in effect, but not stored
  // yet.

  // `body` is what was requested, to be kept. Replaces what has the id. Checks of the service that
  // are not named any more stay, unless `replace_checks`. A check that has the id of another
  // service's check gets one of its own; a TTL check, which is told by its id, is InvalidArgument.
  void RegisterService(ServiceDefinition definition, std::string_view body, bool replace_checks,
                       Done done);
  // NotFound for an unknown id.
  void DeregisterService(const std::string& id, Done done);
  // NotFound (`ServiceID "x" does not exist`) for a check of an unknown service, InvalidArgument
  // for the id of another service's check.
  void RegisterCheck(const CheckDefinition& definition, std::string_view body, Done done);
  void DeregisterCheck(const std::string& id, Done done);
  // NotFound and FailedPrecondition as CheckRunner::UpdateTtl. The caller's next report must not
  // be late, so only a new status waits for the catalog, and only for a part of the TTL.
  void UpdateTtl(const std::string& id, registry::Health status, std::string output, Done done);
  // Of a service, or with an empty id of the node. NotFound for an unknown service, unless this
  // ends the maintenance of a leased instance that has gone.
  void SetMaintenance(const std::string& service_id, bool enable, const std::string& reason,
                      Done done);

  const RegistrationTokens& tokens() const { return tokens_; }
  const cluster::CatalogAccess& catalog() const { return catalog_; }
  // The token (empty: none) that the service of an id goes by, if its definition has none.
  void NoteToken(const std::string& service_id, const std::string& token);

  // Calls `done` with the catalog's index once it has all that was registered here so far: at once,
  // unless it could not be reached meanwhile.
  using Indexed = CatalogSync::Indexed;
  void WhenInStep(Indexed done) { sync_->WhenInStep(std::move(done)); }
  // The same, and then until DNS at this agent can answer with the service.
  void WhenServed(const std::string& service_id, Indexed done);
  uint64_t catalog_index() const { return sync_->index(); }

  // The output of a holder's report, as it is stored.
  std::string LimitHeldOutput(std::string_view output) const;
  Leases& leases() { return *leases_; }
  const Leases& leases() const { return *leases_; }
  AddressChooser& addresses() { return *addresses_; }
  const Maintenance& maintenance() const { return maintenance_; }

  // Calls `tell` once, when the service of that id has changed, come or gone, or after `wait`.
  void WaitForService(const std::string& id, absl::Duration wait, std::function<void()> tell);

 private:
  LocalAgent(Loop& loop, const Config& config, const std::string& node_id,
             cluster::CatalogAccess& catalog, const Clock& clock, const acl::AccessControl* access);

  // On the thread.
  void Open(bool goes_on);
  void Close();
  // Stored checks and maintenance, once all services are known. `entry` may be null.
  void RestoreChecks(const registry::NodeEntry* entry);
  // Tries the files that could not be read, until all are.
  void ReadStoreLater();
  // Adds what the store has and the state lacks.
  void RestoreLate();
  // NotFound, or Unavailable if it may be in a file that could not be read.
  absl::Status Unknown(const std::string& message) const;
  // Returns a function that calls `done` once the store's latest writes have ended, with an error
  // if one of them has failed. `what` is the subject of that error.
  Done AfterStoring(std::string what, Done done);
  // The same for writes that are not durable anyway: it waits at most for `limit`, and ignores
  // their errors.
  template <typename Result>
  std::function<void(Result)> AfterTrying(absl::Duration limit, std::function<void(Result)> done);
  // How long a report of health may wait for the catalog, if it has to be repeated within `ttl`.
  absl::Duration ReportWait(absl::Duration ttl) const;
  // A check of this node as the catalog has it.
  std::optional<registry::HealthCheck> FindInCatalog(const std::string& check_id) const;
  bool IsOfLease(const std::string& check_id) const;
  std::optional<AliasResult> ReadAlias(const CheckDefinition& definition);
  void OpenLeases();
  // These three are the Leases::Parts of their names.
  void ChangeHeld(HeldChanges changes);
  void PublishHeld(std::vector<std::string> ids, Indexed done);
  // As UpdateTtl, it waits for the catalog only briefly.
  void ReportHeld(HeldInstance held, Indexed done);
  void DeregisterLongCritical();
  void OnServiceChanged(const std::string& id);
  void AdoptTags(const registry::Service& there);

  cluster::CatalogAccess& catalog_;
  const Clock& clock_;
  const acl::AccessControl* const access_;  // Null: everybody may register everything.
  const bool remote_scripts_;
  const std::string node_id_;
  catalog::v1::Register node_;
  RunnerOptions runner_options_;
  Store store_;
  LocalState state_;
  RegistrationTokens tokens_;
  Maintenance maintenance_{state_, store_, clock_};
  bool has_kept_checks_ = false;  // Those kept on disk have been loaded.
  Subscription subscription_, caught_up_;
  Loop& loop_;
  std::multimap<std::string, TimedWaits::Id> service_waits_;  // By service ID.
  std::shared_ptr<LoopMailbox> mailbox_;
  std::optional<AliasedNodes> aliased_nodes_;  // On an on-demand agent.
  std::unique_ptr<CheckReports> reports_;
  std::unique_ptr<CheckRunner> runner_;
  std::unique_ptr<LocalRegistry> registry_;
  std::unique_ptr<Leases> leases_;
  std::unique_ptr<PortTester> port_tester_;
  std::unique_ptr<AddressChooser> addresses_;
  std::unique_ptr<CatalogSync> sync_;
  std::unique_ptr<LoopTimer> reap_timer_, read_timer_, lease_timer_;
  bool stopped_ = false;
};

}  // namespace pharos::agent
