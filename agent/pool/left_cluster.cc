#include "agent/pool/left_cluster.h"

#include <string>

#include "agent/pool/pools.h"
#include "base/log/log.h"
#include "base/storage/data_file.h"
#include "cluster/gossip/snapshot_file.h"

namespace pharos::agent {

void DiscardCatalogIfLeft(const Config& config) {
  const gossip::PoolOptions pool = MakeLanOptions(config, "");
  if (config.ports.serf_lan <= 0 || pool.has_join_addresses()) return;
  const std::string members = pool.snapshot_file.Read().value_or("");
  if (!gossip::ParsePoolMemory(members, pool.rejoin_after()).has_left) return;
  PHAROS_LOG(kWarn, "agent.client",
             "This agent has left its cluster, and has no catalog until you run `pharos join`");
  for (const std::string& name : ListDataFiles(config.data_dir, "replica")) {
    const absl::Status removed = DataFile(config.data_dir, "replica/" + name).Remove();
    if (!removed.ok())
      PHAROS_LOG(kError, "agent.client", "Cannot remove the stored catalog: %s", removed.message());
  }
}

}  // namespace pharos::agent
