// How the catalog of this agent is, in the words that the API, the command line and the log share.
#pragma once

#include <string>
#include <string_view>

#include "absl/time/time.h"
#include "agent/api/agent_api.h"
#include "cluster/catalog/catalog_access.h"

namespace pharos::agent {

struct CatalogState {
  std::string word;    // `fresh`, `stale`, `absent` or `expired`.
  absl::Duration age;  // For how long it has not been fresh; infinite: it never was.
  // Why not: `no server is reached: 10.0.0.1:8300 connection refused`. Empty while it is fresh.
  std::string why;
  std::string_view code = {};  // Of `why`, if it has one; see base/log/cause_code.h.

  bool is_fresh() const { return why.empty(); }
};

// Waits for the catalog's thread; so not from there, nor from an HTTP thread.
CatalogState ReadCatalogState(const AgentApi& agent, const cluster::CatalogAccess& catalog,
                              const cluster::ConsensusStatus& status);

}  // namespace pharos::agent
