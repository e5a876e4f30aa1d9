// What services register with: the agent's own side of the catalog, as gRPC needs it. Implemented
// by the agent (agent/local/grpc_registrar.h), so that what is registered by gRPC is kept in step
// with the catalog just as everything else that is registered at the agent.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "base/sockets/ip_address.h"
#include "http/server/access.h"
#include "proto/discovery.pb.h"
#include "rpc/requests/holder_names.h"

namespace pharos::rpc {

// All calls from any thread, with messages that Validate (rpc/requests/validate.h) took. Callbacks
// run on the registrar's thread, each once, and none after the registrar has ended.
class Registrar {
 public:
  // The catalog index from which on the change is visible, or why nothing was changed.
  using Done = std::function<void(const absl::StatusOr<uint64_t>&)>;

  virtual ~Registrar() = default;

  // Who asks. Each method checks its permissions, and what it registers goes by its token.
  using Caller = std::shared_ptr<const http::Access>;

  virtual void Register(Caller caller, discovery::v1::RegisterRequest request, Done done) = 0;
  virtual void Deregister(Caller caller, discovery::v1::DeregisterRequest request, Done done) = 0;
  virtual void UpdateHealth(Caller caller, discovery::v1::UpdateHealthRequest request,
                            Done done) = 0;

  // One stream's time with a lease; never used again.
  using Session = uint64_t;
  struct Opened {
    Session session = 0;
    discovery::v1::HoldOpened response;
  };
  using OpenDone = std::function<void(const absl::StatusOr<Opened>&)>;
  // The stream has lost its lease to another, or to the agent; Close need not be called any more.
  using Taken = std::function<void(const absl::Status&)>;
  // How the registrar reaches a stream.
  struct Holder {
    // The IP address that it connects from; empty on the agent's host.
    std::string host;
    HolderPlace place;
    Taken taken;
    // Called whenever the state may have changed, also before `OpenDone`. It has the instances' IDs
    // in lower case. Null if the holder has not asked.
    std::function<void(discovery::v1::MaintenanceState)> on_maintenance;
  };

  // Begins or resumes a lease. Requests and `facts` come from HolderNames::Translate.
  virtual void Open(Caller caller, discovery::v1::HoldOpen request, FactsByKey facts, Holder holder,
                    OpenDone done) = 0;
  // register, deregister or health of an open session, in the order called. Aborted when the
  // session is over.
  virtual void Change(Caller caller, Session session, discovery::v1::HoldRequest request,
                      FactsByKey facts, Done done) = 0;
  // Gives all of it up.
  virtual void Release(Session session, Done done) = 0;
  // The stream broke: the lease's grace begins.
  virtual void Lost(Session session) = 0;

  // Why DNS excludes every instance of this agent's node; empty if it does not. Answers at once.
  virtual std::string NodeFault(const registry::Snapshot& catalog) const = 0;
  // Where a holder runs that connects from `peer`, which is null for a Unix socket. Sets `host` and
  // `place`. Answers at once; for one thread only.
  virtual Holder Locate(const discovery::v1::HoldOpen& open,
                        const std::optional<IpAddress>& peer) = 0;
};

}  // namespace pharos::rpc
