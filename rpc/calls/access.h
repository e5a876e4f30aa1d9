// What a gRPC call may see and do, by the token in its metadata: `x-consul-token`, or a bearer's in
// `authorization`.
#pragma once

#include <grpcpp/support/server_callback.h>

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "acl/access_control.h"
#include "http/server/access.h"
#include "http/server/guard.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::rpc {

using SharedAccess = std::shared_ptr<http::Access>;

inline constexpr char kTokenKey[] = "x-consul-token";

// Empty if the call has none. On gRPC's threads, as the call may be over later.
std::string TokenOf(const ::grpc::CallbackServerContext& call);

// What the guard says about a call that changes something. On gRPC's threads.
absl::Status CheckWrite(const http::Guard& guard, const ::grpc::CallbackServerContext& call);

// What a caller may read, in each datacenter. It never changes: a stream ends when its token's
// permissions do. One thread at a time.
class ReadAccess {
 public:
  // `control` is borrowed, and may be null if `own` allows everything.
  ReadAccess(const acl::AccessControl* control, SharedAccess own)
      : control_(control), own_(std::move(own)) {}

  const SharedAccess& own() const { return own_; }
  // In a datacenter; empty means the agent's own. In another one, the policies that apply there
  // count, and a local token is anonymous, as for HTTP. `catalog` is the agent's own.
  const SharedAccess& In(const std::string& datacenter, const registry::Snapshot& catalog);
  // Whether In would still give the same permissions for the other datacenters.
  bool IsRemoteCurrent(const registry::Snapshot& catalog);

 private:
  SharedAccess MakeRemote(const std::string& datacenter, const acl::State& state) const;

  const acl::AccessControl* control_;
  SharedAccess own_;
  std::map<std::string, SharedAccess> remote_;  // By datacenter.
  uint64_t checked_acl_index_ = 0;
};

// The caller's view of a service: null where it sees no instance, as if there were none.
const registry::ServiceEntry* FindVisible(const http::Access& access,
                                          const registry::Snapshot& snapshot,
                                          const std::string& lower_service);

}  // namespace pharos::rpc
