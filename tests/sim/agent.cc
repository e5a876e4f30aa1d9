// A client agent, as far as it chooses a server and a cluster. Gossip tells it of every machine.

#include "absl/strings/str_cat.h"
#include "cluster/raft/servers/cluster_id.h"
#include "tests/sim/server.h"

namespace pharos::sim {

void Cluster::RunAgent() {
  At(100 * kMs, [this] { RunAgent(); });
  const auto now = MonotonicTime::FromMillis(now_us_ / kMs);
  std::map<std::string, Server*> running;
  for (const auto& server : servers_) {
    if (server->is_up()) running[server->self.address()] = server.get();
  }
  for (const auto& [address, server] : running)
    agent_.servers.SetAlive(address, true, now.millis());
  for (const std::string& address : agent_.servers.Addresses()) {
    if (running.contains(address)) continue;
    agent_.servers.SetAlive(address, false, now.millis());
    // In the end, the operator runs force-leave for the servers that are gone.
    if (peace_ && next_step_ == nullptr) agent_.clusters.Forget(address);
  }
  if (!agent_.address) {
    agent_.address = agent_.servers.Pick(now.millis());
    if (!agent_.address) return;
    agent_.clusters.OnAttempt(*agent_.address);
  }
  const auto found = running.find(*agent_.address);
  if (found != running.end() && FollowServer(*found->second)) return;
  agent_.servers.OnFailed(*agent_.address, now.millis());
  agent_.address.reset();
}

bool Cluster::FollowServer(Server& server) {
  const auto now = MonotonicTime::FromMillis(now_us_ / kMs);
  const std::string& address = server.self.address();
  const std::string& offered = server.node().state_machine().cluster_id();
  if (offered.empty()) return false;
  cluster::ClusterChoice::Offer offer;
  offer.cluster_id = offered;
  offer.servers = {address};
  for (const cluster::AutopilotServer& member : server.node().servers().State().servers)
    offer.servers.push_back(member.server.address());
  offer.has_leader = server.node().engine().leader() != 0;
  offer.age = cluster::AgeOfId(offered, WallTime());
  agent_.refusal = agent_.clusters.Admit(agent_.cluster_id, offer, now);
  if (!agent_.refusal.ok()) {
    ++report_.counts["servers refused by the agent"];
    agent_.servers.SetOutsider(address, true);
    return false;
  }
  if (server.is_spare) Fail(absl::StrCat("the agent has moved to the cluster ", offered));
  agent_.cluster_id = offered;
  agent_.clusters.OnOwnServer(offer.servers, offer.has_leader ? std::optional(now) : std::nullopt);
  if (offer.has_leader) agent_.servers.OnGood(address);
  return offer.has_leader;
}

}  // namespace pharos::sim
