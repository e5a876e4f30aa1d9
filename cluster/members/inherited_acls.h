// The ACL policy that a server takes over from its cluster
// (docs/decisions/0065-a-server-inherits-acls.md). It does no I/O.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "acl/policy.h"
#include "base/mutex.h"
#include "cluster/gossip/serf.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

class InheritedAcls {
 public:
  using Servers = std::vector<peer::v1::Server>;

  // From any thread. Servers before 0.6.0 tell only by gossip whether they have ACLs.
  void OnMember(const gossip::MemberEvent& event);

  // What `self` inherits from now on, if it has inherited `before` so far. That is kOff, or
  // stricter than its own policy. `servers` are those of its cluster.
  acl::Policy Next(const peer::v1::Server& self, acl::Policy before, bool is_joining,
                   const Servers& servers) const;
  // An error that names the servers whose own policy is weaker than another's.
  absl::Status CheckAgree(const Servers& servers) const;

 private:
  // `if_enabled` stands for the unknown default policy of an older server.
  std::optional<acl::Policy> PolicyOf(const peer::v1::Server& server,
                                      std::optional<acl::Policy> if_enabled) const;

  mutable Mutex mutex_;
  std::map<std::string, bool> has_acls_ ABSL_GUARDED_BY(mutex_);  // The pool's servers, by name.
};

}  // namespace pharos::cluster
