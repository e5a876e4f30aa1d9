// The ACL policy that a server takes over from its cluster
// (docs/decisions/0065-a-server-inherits-acls.md). It does no I/O.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/base/thread_annotations.h"
#include "absl/status/status.h"
#include "acl/policy.h"
#include "base/mutex.h"
#include "base/times.h"
#include "cluster/gossip/serf.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

class InheritedAcls {
 public:
  using Servers = std::vector<peer::v1::Server>;

  // From any thread. Servers before 0.6.0 tell only by gossip whether they have ACLs.
  void OnMember(const gossip::MemberEvent& event);
  // Such a server that is to be asked for its default policy now, if any. One at a time.
  const peer::v1::Server* NextToAsk(const Servers& servers, MonotonicTime now);
  void OnAsked(const peer::v1::Server& server, std::optional<acl::Policy> policy);
  bool is_asking() const { return is_asking_; }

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

  struct Asked {
    int64_t started_unix_ms = 0;  // A policy changes only with a restart.
    MonotonicTime at = MonotonicTime::InfinitePast();
    std::optional<acl::Policy> policy;
  };
  std::map<uint64_t, Asked> asked_;  // By Raft ID.
  bool is_asking_ = false;
  mutable Mutex mutex_;
  std::map<std::string, bool> has_acls_ ABSL_GUARDED_BY(mutex_);  // The pool's servers, by name.
};

}  // namespace pharos::cluster
