// Maintenance mode of the node and of its services: a critical check in LocalState, and a file with
// the reason. If a program has registered its instance with a gRPC lease, maintenance also outlasts
// a restart of that program, for a while. It is ended by removing the check and its file, which the
// caller does. An empty service ID means the node. One thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "agent/local/placement.h"
#include "agent/local/state.h"
#include "agent/local/store.h"
#include "base/clock.h"

namespace pharos::agent {

class Maintenance {
 public:
  // How long, and for how many instances, maintenance is remembered after their lease has ended.
  static constexpr absl::Duration kRememberedFor = absl::Minutes(10);
  static constexpr size_t kRememberedMax = 1024;

  // The leased instance that was drained. Another container may ask for the same default ID.
  struct Subject {
    std::string address;
    uint32_t port = 0;
    bool has_default_id = false;
    // The addresses of its holders' containers, with "" for other holders. Empty if unknown.
    std::set<std::string> containers;
    bool has_neighbors = false;  // Its host has had other containers of its service meanwhile.
    std::string former_id = {};  // The ID under which it was drained, if a successor has got that.
    // Under its new ID. A request for `former_id` does not end that.
    bool is_drained_again = false;
    // Placement::host of `containers`, if they have one. Every host has the same container
    // addresses.
    std::optional<std::string> host = {};

    bool MayBeOn(const std::string& given_host) const { return !host || *host == given_host; }
    bool Includes(const Placement& container) const;
    // Whether a container that registers this port is that instance.
    bool Matches(uint32_t given_port, const Placement& placement) const;
    bool operator==(const Subject&) const = default;
  };

  Maintenance(LocalState& state, Store& store, const Clock& clock)
      : state_(state), store_(store), clock_(clock) {}

  // Reads the files. Nothing is in maintenance before Resume.
  void Load();
  // Puts the service back into maintenance if that is remembered. Returns the check, or null.
  const LocalCheck* Resume(const std::string& service_id);
  // The same for all registered services.
  void ResumeAll();

  void Enter(const std::string& service_id, const std::string& reason);
  // Writes the file of a service that is in maintenance.
  void Save(const std::string& service_id);
  void SetSubject(const std::string& service_id, const Subject& subject);
  // Moves remembered maintenance to another ID.
  void Rename(const std::string& service_id, const std::string& new_id);
  // These cover active and remembered maintenance.
  std::optional<std::string> ReasonOf(const std::string& service_id) const;
  const Subject* SubjectOf(const std::string& service_id) const;
  std::map<std::string, Subject> DefaultIdsOf(const std::string& service_name) const;
  // The IDs that now have the maintenance that began under `former_id`.
  std::vector<std::string> RenamedFrom(const std::string& former_id) const;
  // The service's lease has ended: moves its check to what is remembered, unless that is full.
  void Suspend(const std::string& service_id);
  // A damaged file counts as maintenance, once a service matches its name. Call it before Resume.
  void OnServiceAdded(const std::string& service_id);
  // These drop what is remembered, with its file, and leave active maintenance alone.
  void Forget(const std::string& service_id);
  void ForgetOld();
  // Frees the subjects of maintenance that has ended.
  void ForgetSubjects();

 private:
  struct Remembered {
    std::string reason;
    MonotonicTime since;
  };

  const LocalCheck& AddCheck(const std::string& service_id, const std::string& reason);

  LocalState& state_;
  Store& store_;
  const Clock& clock_;
  std::map<std::string, Remembered> remembered_;  // By service ID.
  std::map<std::string, Subject> subjects_;       // Likewise.
  std::set<std::string> damaged_;                 // File names that no service has matched yet.
};

}  // namespace pharos::agent
