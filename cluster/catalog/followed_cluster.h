// What a client agent stores about clusters, apart from its copy of the catalog.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "absl/time/time.h"

namespace pharos::cluster {

struct FollowedCluster {
  enum class Kind : uint8_t {
    kCurrent,  // Of an on-demand agent, which has no catalog to remember it by.
    kFormer,   // As FormerCluster.
    kInPool,   // As FollowRequest.pool_cluster_id.
  };

  // Nothing if none is stored for that datacenter, or it cannot be read. Only at the start.
  static std::optional<FollowedCluster> Load(Kind kind, const std::string& data_dir,
                                             const std::string& datacenter);
  // With an empty ID, Load finds none.
  void Store(Kind kind, const std::string& data_dir, const std::string& datacenter) const;

  std::string id;
  absl::Time followed_at;  // When the agent last had a leader there, or left it.
};

}  // namespace pharos::cluster
