// The last step of a start: a short wait for a current catalog, so that programs which start after
// the agent can use it at once.
#pragma once

#include "acl/access_control.h"
#include "agent/listen/dns_listener.h"
#include "agent/listen/visible_catalog.h"
#include "agent/local/local_agent.h"

namespace pharos::agent {

// Returns once DNS answers from a current catalog that has this node's services, after 2 s, or at a
// stop signal. Then `dns` holds no more queries. `visible` may be null. On the main thread.
void WaitForCurrentCatalog(LocalAgent& local, const acl::AccessControl& access,
                           VisibleCatalog* visible, DnsListener& dns);

}  // namespace pharos::agent
