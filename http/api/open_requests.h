// The reads of one thread that are not answered yet: blocking queries and streams. Each ends when
// its token does, or loses the permission that its route asks for.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "absl/status/status.h"
#include "acl/access_control.h"
#include "base/threads/loop.h"
#include "base/threads/published.h"
#include "http/server/exchange.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::http {

// Whether the request's Access, as it is, has what its route asks for.
absl::Status CheckRouteRight(const Exchange& exchange, const acl::AccessControl& control);

// On the loop's thread.
class OpenRequests {
 public:
  // All is borrowed.
  OpenRequests(Loop& loop, const Published<registry::Snapshot>& catalog,
               const acl::AccessControl& control)
      : catalog_(catalog), control_(control), timer_(loop.uv()) {}

  void Add(const std::shared_ptr<Exchange>& exchange);
  // Looks up its token again, and says whether it may go on.
  absl::Status Recheck(Exchange& exchange) const;

 private:
  void Tick();
  void ForgetAnswered();

  const Published<registry::Snapshot>& catalog_;
  const acl::AccessControl& control_;
  std::vector<std::weak_ptr<Exchange>> open_;
  size_t forget_at_ = 0;  // That many are looked through for answered ones.
  uint64_t checked_index_ = 0, checked_version_ = 0, checked_ms_ = 0;
  LoopTimer timer_;  // Runs while there are any.
  bool ticks_ = false;
};

}  // namespace pharos::http
