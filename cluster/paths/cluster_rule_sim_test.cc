// A seeded simulation of an agent between two clusters, with outages, restarts and changing names.
// It runs the product's ClusterChoice and RemoteCluster, and models the network and gossip.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/str_cat.h"
#include "absl/time/time.h"
#include "base/random.h"
#include "base/times.h"
#include "cluster/paths/cluster_choice.h"
#include "cluster/paths/cluster_rule.h"
#include "cluster/paths/named_servers.h"
#include "cluster/paths/remote_cluster.h"
#include "cluster/paths/server_choice.h"

namespace pharos::cluster::choice_sim {
namespace {

struct SimCluster {
  std::string id;
  std::vector<std::string> servers;
  MonotonicTime founded_at, reached_at;
  bool is_reachable = true, is_named = false;
};

struct World {
  JoinResult Resolve() const {
    JoinResult join;
    for (const SimCluster* each : {&kept, &other}) {
      if (each->is_named) join.servers.insert(each->servers.begin(), each->servers.end());
    }
    return join;
  }
  const SimCluster* Reach(const std::string& address) const {
    for (const SimCluster* each : {&kept, &other}) {
      if (each->is_reachable && std::ranges::count(each->servers, address) > 0) return each;
    }
    return nullptr;
  }

  MonotonicTime now = MonotonicTime::FromMillis(1'000'000);
  SimCluster kept, other;
};

class SimClient {
 public:
  static constexpr absl::Duration kGossipDelay = absl::Seconds(7);
  static constexpr bool kRestartsInOutages = true;

  explicit SimClient(const World& world) : world_(world) {}

  void Start(bool is_in_place) {
    const FormerCluster former = choice_ ? choice_->former() : FormerCluster();
    servers_.emplace("agent", std::vector<std::string>(), (world_.now + absl::Seconds(2)).millis());
    choice_.emplace(*servers_).OnLoaded(led_at_);
    choice_->SetRestartInPlace(is_in_place);
    choice_->SetFormer(former);
    choice_->SetOwnNodeIds(stored_servers_);
    followed_.clear();
  }
  void OnGossip(const std::string& address, const SimCluster& cluster, bool is_alive) {
    servers_->SetAlive(address, is_alive, world_.now.millis());
    choice_->SetCluster(address, cluster.id);
  }
  void OnJoin(JoinResult join) { choice_->OnJoin(std::move(join), world_.now); }
  bool NeedsNames() const { return choice_->NeedsNames(world_.now); }
  std::string cluster_id() const { return cluster_id_; }

  // As ServerLink, with one attempt or pulse for each step.
  void Step() {
    const MonotonicTime now = world_.now;
    std::optional<std::string> next;
    if (followed_.empty()) {
      next = choice_->NextServer(now);
    } else if (now.millis() % 30'000 == 0) {
      next = choice_->FindPreferred(cluster_id_, now);
    }
    if (next) choice_->OnAttempt(followed_ = *next);
    if (!followed_.empty() && !TakePulse())
      servers_->OnFailed(std::exchange(followed_, {}), now.millis());
  }

 private:
  bool TakePulse() {
    const SimCluster* const cluster = world_.Reach(followed_);
    if (cluster == nullptr) return false;
    ClusterChoice::Offer offer{cluster->id, {followed_}, true, world_.now - cluster->founded_at};
    for (const std::string& address : cluster->servers) {
      offer.servers.push_back(address);
      offer.node_ids[address] = address;
    }
    const bool is_admitted = choice_->Admit(cluster_id_, offer, world_.now).ok();
    servers_->SetOutsider(followed_, !is_admitted);
    if (!is_admitted) return false;
    if (cluster_id_ != cluster->id)
      choice_->OnMoved(std::exchange(cluster_id_, cluster->id), world_.now);
    servers_->OnGood(followed_);
    choice_->OnOwnServer(offer.servers, led_at_ = world_.now);
    choice_->SetOwnNodeIds(stored_servers_ = offer.node_ids);
    return true;
  }

  const World& world_;
  std::optional<ServerChoice> servers_;
  std::optional<ClusterChoice> choice_;
  std::string cluster_id_, followed_;
  MonotonicTime led_at_;
  ClusterChoice::NodeIds stored_servers_;
};

class SimRemoteServer {
 public:
  static constexpr absl::Duration kGossipDelay = absl::Seconds(70);
  // It does not store which cluster it used, so it then takes the named one that answers.
  static constexpr bool kRestartsInOutages = false;

  explicit SimRemoteServer(const World& world) : world_(world) {}

  void Start(bool is_in_place) {
    named_ = {};
    remote_.emplace(named_, bystanders_, world_.now, is_in_place);
  }
  void OnGossip(const std::string& address, const SimCluster& cluster, bool is_alive) {
    remote_->Set(address, {{address, cluster.id, is_alive, 0, cluster.founded_at}}, world_.now);
    remote_->Choose(world_.now);
  }
  void OnJoin(JoinResult join) { named_.Add(std::move(join), world_.now); }
  bool NeedsNames() const {
    return remote_->IsDown(world_.now) || remote_->former().MayReturn(world_.now);
  }
  std::string cluster_id() const {
    const std::map<std::string, bool> usable = remote_->Usable();
    return usable.empty() ? "" : usable.begin()->first.substr(0, usable.begin()->first.find('/'));
  }

  void Step() {
    for (const auto& [address, is_alive] : remote_->Usable())
      remote_->OnConnection(address, world_.Reach(address) != nullptr, world_.now);
    for (const std::string& address : remote_->ToProbe(world_.now)) {
      if (world_.Reach(address) != nullptr) remote_->OnLeaderFound(address, world_.now);
    }
    remote_->Choose(world_.now);
  }

 private:
  const World& world_;
  NamedServers named_;
  RemoteCluster::Bystanders bystanders_;
  std::optional<RemoteCluster> remote_;
};

template <typename Agent>
class Simulation {
 public:
  explicit Simulation(uint64_t seed) : random_(seed) {}

  void Run() {
    world_.kept = NewCluster();
    world_.kept.is_named = true;
    Start(false);
    Pass(20);
    world_.other = NewCluster();
    for (int episode = 0; episode < 6 && !testing::Test::HasFailure(); ++episode) {
      Stay(20);
      const uint32_t names = random_.Below(3);
      world_.kept.is_named = names != 0;
      world_.other.is_named = names != 1;
      const uint32_t kind = random_.Below(6);
      SCOPED_TRACE(absl::StrCat("episode ", episode, ", kind ", kind, ", names ", names));
      if (kind == 0) LoseServersBriefly();
      if (kind == 1) LoseNetwork();
      if (kind == 2) LoseServersForLong();
      if (kind == 3) Restart();
      if (kind >= 4) ReplaceServers(/*is_rebuilt=*/kind == 4);
      Stay(20);
    }
  }

 private:
  void LoseServersBriefly() {
    world_.kept.is_reachable = false;
    Stay(random_.Below(10));
    MaybeRestartInOutage();
    Stay(random_.Below(15));
    world_.kept.is_reachable = true;
  }

  // However long that lasts, the other cluster is reached first only briefly.
  void LoseNetwork() {
    world_.kept.is_reachable = world_.other.is_reachable = false;
    Stay(AnyLength());
    world_.other.is_reachable = true;
    LoseServersBriefly();
  }

  void LoseServersForLong() {
    world_.kept.is_reachable = false;
    const uint32_t seconds = 60 + AnyLength();
    world_.other.is_named ? Pass(seconds) : Stay(seconds);
    MaybeRestartInOutage();
    world_.kept.is_reachable = true;
    Pass(80);
    // Settled: the agent moves, and returns only to a named cluster and within an hour.
    if (world_.other.is_named && (!world_.kept.is_named || seconds > 3600)) KeepTheOther();
  }

  void Restart() {
    const bool is_in_place = random_.Below(2) == 0;
    Start(is_in_place);
    if (is_in_place || world_.kept.is_named) return;
    Pass(40);
    KeepTheOther();  // Settled: after a full restart, it goes where retry_join leads.
  }

  void ReplaceServers(bool is_rebuilt) {
    if (is_rebuilt) RetireTheOther();
    world_.kept.is_reachable = false;
    Stay(8);
    if (is_rebuilt) {
      world_.other = NewCluster();
    } else {
      agent_.OnJoin({{world_.other.servers.front()}, true});
    }
    Pass(20);  // Each attempt takes a second, also at the servers of retired clusters.
    std::swap(world_.kept, world_.other);
    Stay(10);
    // That is not undone when the former servers return.
    world_.other.is_reachable = true;
    Stay(150);
  }

  void MaybeRestartInOutage() {
    if (Agent::kRestartsInOutages && random_.Below(2) == 0)
      Start(!world_.kept.is_named || random_.Below(2) == 0);
  }

  void KeepTheOther() {
    std::swap(world_.kept, world_.other);
    RetireTheOther();
    world_.other = NewCluster();
  }

  void RetireTheOther() {
    world_.other.is_reachable = world_.other.is_named = false;
    Stay(80);
  }

  // Up to 17 minutes, or clearly more than an hour.
  uint32_t AnyLength() {
    return random_.Below(16) == 0 ? 3700 : random_.Below(2U << random_.Below(10));
  }

  SimCluster NewCluster() {
    SimCluster cluster{absl::StrCat("cluster-", ++clusters_), {}, world_.now, world_.now};
    for (uint32_t count = 1 + 2 * random_.Below(2); count > 0; --count)
      cluster.servers.push_back(absl::StrCat(cluster.id, "/", count, ":8300"));
    return cluster;
  }

  void Start(bool is_in_place) {
    agent_.Start(is_in_place);
    alive_.clear();
    Gossip();
    agent_.OnJoin(world_.Resolve());
  }

  void Gossip() {
    for (SimCluster* const cluster : {&world_.other, &world_.kept}) {
      if (cluster->is_reachable) cluster->reached_at = world_.now;
      const bool is_alive = world_.now - cluster->reached_at < Agent::kGossipDelay;
      if (std::exchange(alive_[cluster->id], is_alive) == is_alive) continue;
      for (const std::string& address : cluster->servers)
        agent_.OnGossip(address, *cluster, is_alive);
    }
  }

  void Pass(uint32_t seconds) {
    for (; seconds > 0; --seconds) {
      world_.now += absl::Seconds(1);
      Gossip();
      if (world_.now.millis() % 5000 == 0 && agent_.NeedsNames()) agent_.OnJoin(world_.Resolve());
      agent_.Step();
    }
  }

  // The same, while the agent must follow the cluster that the operator keeps.
  void Stay(uint32_t seconds) {
    for (uint32_t second = 0; second < seconds; ++second) {
      Pass(1);
      ASSERT_EQ(agent_.cluster_id(), world_.kept.id) << "after " << second << " s of " << seconds;
    }
  }

  Random random_;
  World world_;
  Agent agent_{world_};
  std::map<std::string, bool> alive_;  // As gossip has told the agent, by cluster ID.
  int clusters_ = 0;
};

// `--gtest_random_seed=N` selects other seeds.
template <typename Agent>
void RunSeeds() {
  constexpr uint64_t kRuns = 60;
  const uint64_t first = kRuns * static_cast<uint64_t>(GTEST_FLAG_GET(random_seed));
  for (uint64_t seed = first; seed < first + kRuns && !testing::Test::HasFailure(); ++seed) {
    SCOPED_TRACE(absl::StrCat("seed ", seed));
    Simulation<Agent>(seed).Run();
  }
}

TEST(ClusterRuleSimulation, AClientAgentFollowsTheClusterThatIsKept) { RunSeeds<SimClient>(); }

TEST(ClusterRuleSimulation, AnotherDatacenterAsksTheClusterThatIsKept) {
  RunSeeds<SimRemoteServer>();
}

}  // namespace
}  // namespace pharos::cluster::choice_sim
