// What a server does about tokens without being asked: it makes the first one, if its
// configuration has it, and as the leader removes those that have expired.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/time/time.h"
#include "base/clock.h"
#include "base/threads/loop.h"
#include "cluster/catalog/catalog_access.h"

namespace pharos::agent {

class TokenKeeper {
 public:
  // Looks every second, on the loop's thread. `initial_management` is the secret of the first
  // token; empty: none is made. A follower makes it only in a cluster without any ACLs, and only if
  // `may_bootstrap` says so. What is borrowed outlives this.
  TokenKeeper(Loop& loop, cluster::CatalogAccess& catalog, const Clock& clock,
              std::string initial_management, std::function<bool()> may_bootstrap);
  // From another thread, both.
  ~TokenKeeper();
  void SetInitialManagement(const std::string& secret);

 private:
  void Look();
  void MakeFirst(const acl::State& state);
  void BootstrapAsFollower();
  void RemoveExpired(const acl::State& state);

  Loop& loop_;
  cluster::CatalogAccess& catalog_;
  const Clock& clock_;
  std::string initial_management_;
  const std::function<bool()> may_bootstrap_;
  bool told_deleted_ = false;  // The log has said that it stays deleted.
  std::unique_ptr<LoopTimer> timer_;
  uint64_t seen_index_ = 0;                          // Of the state for which it is known
  absl::Time next_expiry_ = absl::InfiniteFuture();  // when the next token expires.
  MonotonicTime seen_at_ = MonotonicTime::InfinitePast();
};

}  // namespace pharos::agent
