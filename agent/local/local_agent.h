// The agent's own side of the catalog: what is registered at it, the checks that are run for that,
// and the catalog kept in step with both. Owns the thread `checks`.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "acl/access_control.h"
#include "agent/checks/runner.h"
#include "agent/local/catalog_sync.h"
#include "agent/local/gathered_changes.h"
#include "agent/local/registration_tokens.h"
#include "agent/local/service_waits.h"
#include "agent/local/state.h"
#include "agent/local/store.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/loop_mailbox.h"
#include "base/subscription.h"
#include "cluster/catalog/catalog_access.h"
#include "config/config.h"
#include "proto/catalog.pb.h"

namespace pharos::agent {

class Leases;

class LocalAgent {
 public:
  // Called on the thread `checks`, once the catalog has the change or, when it cannot be reached,
  // once that is known: what was registered stays, and is synced as soon as it can be.
  using Done = std::function<void(absl::Status)>;

  // Starts the thread, registers the node, what its configuration has and what was kept, and waits
  // until the catalog has it. `catalog`, `clock` and `access` outlive this; without the last,
  // nobody is asked who may register what. `goes_on`: the program was started anew a moment ago,
  // and until a check has run, it is what the catalog says of it.
  static absl::StatusOr<std::unique_ptr<LocalAgent>> Start(
      const Config& config, const std::string& node_id, cluster::CatalogAccess& catalog,
      const Clock& clock, const acl::AccessControl* access = nullptr, bool goes_on = false);
  // Ends every check and the thread. What is registered stays in the catalog.
  void Stop();
  ~LocalAgent();

  // From other threads: takes on the services, checks and metadata of a new configuration, which
  // ValidateRegistration finds right, and waits until the catalog has them, if it can be reached.
  // (With -dev, what was registered by request is dropped.)
  void Reload(const Config& config);
  // From another thread: the catalog is not told anything any more, as this node goes from it.
  void Leave();

  // From another thread; as CatalogSync::AcknowledgeVia.
  void AcknowledgeVia(const std::shared_ptr<LoopMailbox>& dns) {
    loop_->PostAndWait([&] { sync_->AcknowledgeVia(dns); });
  }

  // From any thread: the catalog is compared with what is registered here as soon as can be, as it
  // may have missed something.
  void SyncSoon();

  // From another thread: calls `tick` every `interval` on the thread `checks`, at once for the
  // first time. The token ends before this, on another thread.
  Subscription Every(absl::Duration interval, std::function<void()> tick);

  // Work for the thread `checks`, where everything below is called.
  Loop& loop() { return *loop_; }

  const LocalState& state() const { return state_; }
  const std::string& node_name() const { return node_.node().name(); }
  const catalog::v1::Node& node() const { return node_.node(); }
  const acl::AccessControl* access() const { return access_; }  // Null: there is none.
  RunnerCounts check_counts() const { return runner_->Counts(); }
  // How it went to keep the catalog in step (catalog_sync.h).
  uint64_t sync_failures() const { return sync_->failures(); }
  const std::string& sync_error() const { return sync_->error(); }
  MonotonicTime last_sync() const { return sync_->last(); }

  // Each of the following is done as a whole or, with an error, not at all: Internal where
  // `data_dir` does not take the change, InvalidArgument for what the catalog never would,
  // AlreadyExists for a service or a check that a lease holds while its holder is there.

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
  // Of a service, or with an empty id of the node. NotFound for an unknown service.
  void SetMaintenance(const std::string& service_id, bool enable, const std::string& reason,
                      Done done);

  const RegistrationTokens& tokens() const { return tokens_; }
  const cluster::CatalogAccess& catalog() const { return catalog_; }
  // The token (empty: none) that the service of an id goes by, if its definition has none.
  void NoteToken(const std::string& service_id, const std::string& token) {
    tokens_.Note(service_id, token);
  }

  // Calls `done` with the catalog's index once it has all that was registered here so far: at once,
  // unless it could not be reached meanwhile.
  using Indexed = CatalogSync::Indexed;
  void WhenInStep(Indexed done) { sync_->WhenInStep(std::move(done)); }
  // The same, and then until DNS at this agent can answer with the service.
  void WhenServed(const std::string& service_id, Indexed done);
  uint64_t catalog_index() const { return sync_->index(); }

  // An instance that a lease holds (agent/local/leases.h), and how it does.
  struct Held {
    ServiceDefinition service;  // Without checks.
    registry::Health health = registry::Health::kPassing;
    std::string output;
  };
  // Sets and removes such instances, all at once or (InvalidArgument) not at all. If the servers'
  // state is full, `done` gets that error, but the agent keeps the change and retries it.
  void ChangeHeld(std::vector<Held> set, const std::vector<std::string>& removed, Indexed done);
  // Sets the health of such an instance. As UpdateTtl, it waits for the catalog only briefly.
  void ReportHeld(Held held, Indexed done);
  Leases& leases() { return *leases_; }
  const Leases& leases() const { return *leases_; }

  // Calls `tell` once, when the service of that id has changed, come or gone, or after `wait`.
  void WaitForService(const std::string& id, absl::Duration wait, ServiceWaits::Tell tell) {
    service_waits_.Add(id, wait, std::move(tell));
  }

 private:
  LocalAgent(const Config& config, const std::string& node_id, cluster::CatalogAccess& catalog,
             const Clock& clock, const acl::AccessControl* access);

  // On the thread.
  void Open();
  void Close();
  void TakeDefinitions(const Config& config);
  void LoadKeptServices();
  void LoadKeptChecks();
  // Maintenance is restored in two steps: before leases are, and once all services are known.
  void LoadKeptMaintenance();
  // These two replace a file that is damaged beyond repair, so that no instance returns to DNS.
  void ReplaceDamagedCheck(const std::string& file_name);
  void ReplaceDamagedMaintenance(const std::string& service_id);
  void ResumeMaintenance();
  // How long a report of health may wait for the catalog, if it has to be repeated within `ttl`.
  absl::Duration ReportWait(absl::Duration ttl) const;
  // Whether a check is one of the files that stands outside of a service.
  bool IsOfFiles(const std::string& check_id) const;
  // InvalidArgument where the check has the id of another service's.
  absl::Status CheckOwner(const CheckDefinition& check) const;
  // The checks that a service has and that go when it is registered anew: those that are not named,
  // if `all`, and those that had to have other ids before.
  std::vector<std::string> ReplacedChecks(const ServiceDefinition& definition, bool all) const;
  // Validates a service that was requested, and gives each of its checks an id that is free.
  absl::Status TakeCheckIds(ServiceDefinition& service) const;
  void AddService(ServiceDefinition definition, Source source);
  void AddCheck(const CheckDefinition& definition, Source source);
  // A check of this node as the catalog has it.
  std::optional<registry::HealthCheck> FindInCatalog(const std::string& check_id) const;
  void AddMaintenance(const std::string& service_id, const std::string& reason);
  absl::Status RemoveKept(const LocalCheck& check);
  // A service is kept as it was requested, with its checks. These keep it as it is when it is
  // registered anew without naming all of them, and when one of them is removed.
  absl::Status KeepUnnamedChecks(const ServiceDefinition& definition, bool replace_checks);
  absl::Status KeepServiceWithout(const LocalCheck& check);
  void RemoveCheck(const std::string& id);
  void RemoveService(const std::string& id);
  // Something else takes the place of what a lease holds, or takes it away.
  void TakeFromLease(const std::string& id);
  bool IsOfLease(const std::string& check_id) const;
  void OnReport(CheckReport report);
  AliasResult ReadAlias(const CheckDefinition& definition) const;
  void DeregisterLongCritical();

  // Proposes, behind all that was asked for before (CatalogSync::Propose).
  void Push(catalog::v1::Command command, Done done, std::string synced = "");
  // An operator's word outlives the program's connection, and its restart.
  void RemoveHeld(const std::string& service_id);
  void ForgetMaintenance(const std::string& service_id);
  void ForgetOldMaintenance();
  void RenewMaintenance(const std::string& service_id, catalog::v1::Register& change);
  void PushCheck(const LocalCheck& check, Done done);
  void PushOutputLater(const std::string& id, bool is_first);
  void PushOutputs();
  void AdoptTags(const registry::NodeEntry& entry);

  cluster::CatalogAccess& catalog_;
  const Clock& clock_;
  const acl::AccessControl* const access_;  // Null: everybody may register everything.
  bool starting_ = true;
  bool goes_on_ = false;
  const bool keeps_nothing_;  // -dev
  const bool is_on_demand_;   // Then the catalog lacks other nodes.
  const bool remote_scripts_;
  bool discard_output_ = false;
  absl::Duration output_delay_;  // For which a change of what a check says waits for further ones.
  const std::string node_id_;
  catalog::v1::Register node_;
  RunnerOptions runner_options_;
  Store store_;
  LocalState state_;
  RegistrationTokens tokens_;
  // Those of the files that stand outside of a service; one whose service is not there waits.
  std::vector<CheckDefinition> file_checks_;
  uint64_t outputs_due_ms_ = 0;  // When changed outputs are pushed; 0: none wait.
  GatheredChanges held_changes_{[this](catalog::v1::Command command, Done done) {
    sync_->Propose(std::move(command), std::move(done));
  }};
  struct PastMaintenance {
    std::string reason;
    MonotonicTime end;
  };
  static constexpr absl::Duration kMaintenanceKept = absl::Minutes(10);
  static constexpr size_t kMaintenanceKeptMax = 1024;
  std::map<std::string, PastMaintenance> past_maintenance_;  // By the id of what is not held now.
  std::set<std::string> damaged_maintenance_;  // File names that no service has matched yet.
  bool has_kept_checks_ = false;               // Those kept on disk have been loaded.
  std::atomic<int> alias_checks_ = 0;  // Read by the raft thread, for which nothing depends on it.
  Subscription subscription_, caught_up_;
  std::unique_ptr<Loop> loop_;
  ServiceWaits service_waits_;
  std::shared_ptr<LoopMailbox> mailbox_;
  std::unique_ptr<CheckRunner> runner_;
  std::unique_ptr<Leases> leases_;
  std::unique_ptr<CatalogSync> sync_;
  std::unique_ptr<LoopTimer> output_timer_, reap_timer_;
  bool stopped_ = false;
};

}  // namespace pharos::agent
