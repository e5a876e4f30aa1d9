// The cluster of an on-demand agent, which has no catalog to remember it by.
#pragma once

#include <optional>
#include <string>

#include "absl/time/time.h"

namespace pharos::cluster {

struct FollowedCluster {
  // Nothing if none is stored for that datacenter, or it cannot be read. Only at the start.
  static std::optional<FollowedCluster> Load(const std::string& data_dir,
                                             const std::string& datacenter);
  void Store(const std::string& data_dir, const std::string& datacenter) const;

  std::string id;
  absl::Time led_at;
};

}  // namespace pharos::cluster
