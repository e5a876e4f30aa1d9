// What a gRPC call may see and do, by the token in its metadata: `x-consul-token`, or a bearer's in
// `authorization`.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <memory>
#include <string>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "http/server/access.h"
#include "rpc/context.h"

namespace pharos::rpc {

using SharedAccess = std::shared_ptr<http::Access>;

// PermissionDenied for a token that does not exist. Of a call without one, the agent's own counts.
// On gRPC's threads, as the call may be over later.
absl::StatusOr<SharedAccess> AccessOf(const Context& context,
                                      const ::grpc::CallbackServerContext& call);

// The caller's view of a service: null where it sees no instance, as if there were none.
const registry::ServiceEntry* FindVisible(const http::Access& access,
                                          const registry::Snapshot& snapshot,
                                          const std::string& lower_service);

}  // namespace pharos::rpc
