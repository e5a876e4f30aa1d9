// Whose rights questions go by. They bring no token: one of the agent's stands for all of them, and
// what that does not see is not in the catalog that they are answered from.
#pragma once

#include <atomic>

#include "acl/access_control.h"
#include "base/clock.h"
#include "base/threads/published.h"
#include "registry/snapshot/freshness.h"
#include "registry/snapshot/snapshot.h"

namespace pharos::dns {

// Borrows everything.
struct QuestionRights {
  const acl::AccessControl& access;
  const Clock& clock;
  // Whether the agent's token exists. Where it does not, no question about the catalog is answered.
  const std::atomic<bool>& has_token;
  // All that there is: a prepared query with a token of its own finds what that one sees.
  const Published<registry::Snapshot>& whole;
  const registry::SharedFreshness& freshness;  // Of that.
  bool sees_all = false;                       // Then queries are answered from `whole`.
};

}  // namespace pharos::dns
