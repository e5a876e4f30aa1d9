// What operators do against the manual: they clone servers, roll disks back, and run other clusters
// nearby. Each begins without other faults, as no protocol can tell a clone from a server that has
// moved, or make up for a disk that has lost the only other copy of an entry.

#include "cluster/raft/servers/cluster_id.h"
#include "tests/sim/server.h"

namespace pharos::sim {

void Cluster::AfterCalm(uint64_t calm_ms, std::function<void()> step) {
  is_calm_ = true;
  EndFaults();
  next_step_ = [this, until_us = now_us_ + calm_ms * kMs, step = std::move(step)] {
    if (now_us_ >= until_us && WhyUnsettled().empty()) step();
  };
}

Cluster::Server& Cluster::AnyFollower() {
  std::vector<Server*> followers = Wanted();
  std::erase(followers, Leader());
  return AnyOf(followers);
}

// The two start in either order. The one that yields is stopped for good (Cluster::Introduce).
void Cluster::Clone() {
  action_ = "clone";
  AfterCalm(3'000, [this] {
    Server& original = AnyFollower();
    Crash(original);
    Server& clone = NewServer();
    clone.SetDisk(original.content(), original.cluster_id);
    clone.self.set_raft_id(original.id());
    clone.self.set_node_id(original.self.node_id());
    At(random_.Below(4'000 * kMs), [this, &clone] { StartServer(clone); });
    AfterCalm(5'000, [this] { next_step_ = nullptr; });
  });
}

void Cluster::RollBack() {
  action_ = "roll back";
  AfterCalm(3'000, [this] {
    Server& server = AnyFollower();
    AfterCalm(1'000, [this, &server, image = server.content()] {
      if (&server != Leader()) {
        Crash(server);
        server.SetDisk(image, server.cluster_id);
      }
      AfterCalm(8'000, [this] { next_step_ = nullptr; });
    });
  });
}

// The other cluster has one server. It stays while the faults return.
void Cluster::RunOtherCluster(bool is_drill) {
  action_ = is_drill ? "recovery drill" : "second cluster";
  AfterCalm(1'000, [this, is_drill] {
    // An agent whose own cluster has been wiped is meant to follow the next new one. So is
    // one that has yet to hear of its cluster's new leader: to it, this is a recovery.
    if (agent_.cluster_id != cluster_id_ || !agent_.address) {
      is_calm_ = false;
      next_step_ = nullptr;
      return;
    }
    ++report_.counts["other clusters beside the agent's"];
    const Server& source = AnyOf(Wanted());
    Server& spare = NewServer();
    spare.is_spare = true;
    if (is_drill) {
      spare.SetDisk(source.content(), source.cluster_id);
      spare.Recover();
    } else {
      spare.cluster_id = cluster::NewTimedId(WallTime()).substr(0, 15);  // Without the random part.
    }
    StartServer(spare);
    spare.is_wanted = false;
    AfterCalm(4'000, [this, &spare] {
      is_calm_ = false;
      for (Server* server : Wanted()) Crash(*server);
      next_step_ = [this, &spare, until_us = now_us_ + 8'000 * kMs] {
        if (now_us_ < until_us) return;
        Crash(spare);
        next_step_ = nullptr;
      };
    });
  });
}

}  // namespace pharos::sim
