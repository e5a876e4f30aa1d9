// Whether a token may change what is registered at this agent: one rule for HTTP and gRPC. It goes
// by what would be replaced or removed, here or in the catalog, where ids are the same in any
// letter case. On the control loop.
#pragma once

#include <string>

#include "absl/status/status.h"
#include "agent/local/local_agent.h"
#include "config/definition.h"
#include "http/server/access.h"

namespace pharos::agent {

class Permissions {
 public:
  // Both are borrowed.
  Permissions(const http::Access& access, const LocalAgent& local)
      : access_(access), local_(local) {}

  // The ID that a request means by `name` (Leases::FindIds), or else `name`. InvalidArgument with a
  // list if it fits several instances. A request that `ends_drain` may mean one that has gone.
  absl::StatusOr<std::string> ResolveId(const std::string& name, bool ends_drain = false) const;
  // As MayChange, and also for the maintenance record of an instance that has gone.
  absl::Status MaySetMaintenance(const std::string& service_id) const;
  // The service of an id, or with an empty one the node. An id that nothing has needs no
  // permission.
  absl::Status MayChange(const std::string& service_id) const;
  absl::Status MayChangeCheck(const std::string& check_id) const;
  absl::Status MayRegister(const ServiceDefinition& service) const;
  absl::Status MayRegister(const CheckDefinition& check) const;

 private:
  absl::Status MayWriteService(const std::string& name) const;
  absl::Status MayTakeCheckId(const std::string& check_id) const;

  const http::Access& access_;
  const LocalAgent& local_;
};

}  // namespace pharos::agent
