#include "cluster/catalog/followed_cluster.h"

#include <sstream>

#include "absl/strings/str_cat.h"
#include "base/storage/store_later.h"

namespace pharos::cluster {
namespace {

DataFile FollowedClusterFile(FollowedCluster::Kind kind, const std::string& data_dir) {
  if (kind == FollowedCluster::Kind::kInPool) return {data_dir, "serf/cluster"};
  return {data_dir,
          kind == FollowedCluster::Kind::kCurrent ? "replica/cluster" : "replica/former-cluster"};
}

}  // namespace

std::optional<FollowedCluster> FollowedCluster::Load(Kind kind, const std::string& data_dir,
                                                     const std::string& datacenter) {
  std::istringstream words(FollowedClusterFile(kind, data_dir).Read().value_or(""));
  std::string stored_datacenter, id;
  int64_t unix_ms = 0;
  if (!(words >> stored_datacenter >> id >> unix_ms) || stored_datacenter != datacenter)
    return std::nullopt;
  return FollowedCluster{id, absl::FromUnixMillis(unix_ms)};
}

void FollowedCluster::Store(Kind kind, const std::string& data_dir,
                            const std::string& datacenter) const {
  StoreLater(FollowedClusterFile(kind, data_dir),
             absl::StrCat(datacenter, " ", id, " ", absl::ToUnixMillis(followed_at), "\n"),
             {FaultKind::kNotSaved, "the cluster ID"});
}

}  // namespace pharos::cluster
