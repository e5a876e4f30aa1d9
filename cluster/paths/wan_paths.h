// Which datacenters there are and which servers to ask about them: theirs, as the WAN pool tells,
// and while none of those can be reached from here, other servers of this datacenter. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/storage/data_file.h"
#include "cluster/paths/path_finder.h"
#include "cluster/paths/remote_cluster.h"
#include "cluster/paths/server_choice.h"

namespace pharos::cluster {

class WanPaths : public PathFinder {
 public:
  // Further datacenters are not heard of.
  static constexpr size_t kDatacentersMax = 1024;

  // `node` makes the order in which servers are preferred. The last is as in ClusterFacts.
  WanPaths(std::string datacenter, std::string node, const std::string& data_dir = "",
           bool is_restart_in_place = false);

  // That the pool has a server, by its name there, of a datacenter at the address (IP:PORT). What
  // was known of it at another address is forgotten. The last two are as in RemoteCluster.
  void SetServer(const std::string& datacenter, const std::string& name, const std::string& address,
                 bool alive, const std::string& cluster_id = "", int64_t confirmed = 0);
  // That it has left for good. A datacenter without servers has left, too.
  void RemoveServer(const std::string& datacenter, const std::string& name);
  void OnJoin(JoinResult join);
  // As NamedServers::SetMemberJoin.
  void SetMemberJoin(const std::string& name, const MemberJoin& join);
  // Whether the choice of some datacenter's cluster depends on what retry_join_wan resolves to now.
  bool NeedsNames() const;
  // The other servers of this datacenter that live (IP:PORT).
  void SetNeighbours(const std::vector<std::string>& addresses);
  // How far it is to the servers of a datacenter.
  void SetDistance(const std::string& datacenter, absl::Duration round_trip);
  // Whether the WAN pool has told of all. Without such a pool there is nothing to be told.
  void SetComplete(bool complete) {
    if (complete_.exchange(complete) != complete) datacenters_changed_.Emit();
  }

  std::vector<std::string> Datacenters() const override;
  bool IsComplete() const override { return complete_; }
  bool HasLeft(const std::string& datacenter) const override;
  std::optional<Path> PathTo(const std::string& datacenter, const std::string& except) override;
  void OnFailed(const std::string& datacenter, const std::string& address) override;
  void OnGood(const std::string& datacenter, const std::string& address) override;
  void OnConnected(const std::string& datacenter, const std::string& address) override;
  std::vector<Path> PathsToProbe() const override;
  void OnLeaderFound(const Path& path) override;
  uint64_t cluster_changes() const override { return cluster_changes_; }

 private:
  struct Datacenter {
    Datacenter(const std::string& node, RemoteCluster remote)
        : cluster(std::move(remote)), servers(node, {}, 0), neighbours(node, {}, 0) {}
    RemoteCluster cluster;
    ServerChoice servers;
    // By what they can do for this datacenter: one may have no way there either.
    ServerChoice neighbours;
    absl::Duration distance = absl::InfiniteDuration();
  };
  ServerChoice* ChoiceOf(const std::string& datacenter, const std::string& address)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Update(const std::string& datacenter) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void OnConnection(const std::string& datacenter, const std::string& address, bool works)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::string datacenter_, node_;
  const bool is_restart_in_place_;
  std::atomic<bool> complete_{true};
  std::atomic<uint64_t> cluster_changes_{0};
  const DataFile bystanders_file_;
  mutable Mutex mutex_;
  NamedServers named_ ABSL_GUARDED_BY(mutex_);
  RemoteCluster::Bystanders bystanders_ ABSL_GUARDED_BY(mutex_), stored_bystanders_
      ABSL_GUARDED_BY(mutex_);
  std::map<std::string, Datacenter> datacenters_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::string> neighbours_ ABSL_GUARDED_BY(mutex_);
  std::set<std::string> left_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace pharos::cluster
