// Adds and removes this agent's services and checks. It keeps LocalState, the running checks and
// the data directory consistent with each other; telling the catalog is left to the caller. On the
// control loop.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "agent/checks/runner.h"
#include "agent/local/state/maintenance.h"
#include "config/config.h"

namespace pharos::agent {

class LocalRegistry {
 public:
  struct Parts {
    LocalState& state;
    Store& store;
    Maintenance& maintenance;
    CheckRunner& runner;
    const Clock& clock;
    // A service was added, changed or removed.
    std::function<void(const std::string& id)> on_service;
    // Something else has replaced or removed an instance that a lease held.
    std::function<void(const std::string& id)> on_taken_from_lease;
    // As Leases::FindChecked.
    std::function<std::optional<std::string>(const std::string& name)> find_checked;
  };
  // A check as the catalog had it before this agent started; nullopt if it had none.
  using FindEarlier = std::function<std::optional<registry::HealthCheck>(const std::string& id)>;

  explicit LocalRegistry(Parts parts) : parts_(std::move(parts)) {}

  enum class Earlier : uint8_t {
    kCurrent,
    kUnconfirmed,  // No leader has confirmed the catalog, so any check may have been healthy.
    kAdopted,      // A check also begins with its earlier status.
  };
  // While `find` is set, a check that was healthy runs at once.
  void SetEarlierChecks(FindEarlier find, Earlier earlier = Earlier::kCurrent) {
    find_earlier_ = std::move(find);
    earlier_ = earlier;
  }
  // Replaces what came from configuration files. Without a data directory, what came through the
  // API goes too.
  void TakeDefinitions(const Config& config);
  // These replace what has the same ID.
  void AddService(ServiceDefinition definition, Source source);
  void AddCheck(const CheckDefinition& definition, Source source);
  // These ignore an unknown ID. A service's checks go with it.
  void RemoveService(const std::string& id);
  void RemoveCheck(const std::string& id);
  void TakeFromLease(const std::string& id);
  // Gives the checks that requests and files have added to one service to another, with their
  // status.
  void MoveChecks(const std::string& from, const std::string& to);
  // Gives each check of the files that has one of these names to the service that it means now.
  void PlaceFileChecks(const std::set<std::string>& names);
  // Once the check has run. `pharos takeover` waits for this.
  void ForgetCarriedResult(const std::string& check_id);
  // The target of this UDP check has answered, so its silence is a failure also after a restart.
  void StoreAnswered(const std::string& check_id);

  // The checks that go when a service is registered anew: those that are not named, if `all`, and
  // those that had to have other IDs before.
  std::vector<std::string> ReplacedChecks(const ServiceDefinition& definition, bool all) const;
  // From any thread.
  bool has_alias_checks() const { return alias_checks_ > 0; }

 private:
  void PlaceFileCheck(CheckDefinition check);
  // Reports the checks of the files that lack their service as FaultKind::kCheckWaits.
  void ReportWaitingChecks() const;
  // Removes the check's own file, if it has one.
  void RemoveCheckFile(const LocalCheck& check);

  const Parts parts_;
  LocalState& state_ = parts_.state;
  FindEarlier find_earlier_;
  Earlier earlier_ = Earlier::kCurrent;
  bool has_definitions_ = false;  // TakeDefinitions has run, so the start is over.
  // Those of the files that stand outside of a service; one whose service is not there waits.
  std::vector<CheckDefinition> file_checks_;
  std::atomic<int> alias_checks_ = 0;
  std::set<std::string> carried_;  // Checks that still have the result that Consul gave them.
};

}  // namespace pharos::agent
