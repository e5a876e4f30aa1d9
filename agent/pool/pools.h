// The agent in its pools: LAN with all agents of the datacenter, and for servers WAN with the
// servers of all datacenters. Owns the thread `gossip`.
#pragma once

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "agent/metrics/gossip_metrics.h"
#include "agent/pool/address_check.h"
#include "agent/pool/wan_watch.h"
#include "base/mutex.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "base/times.h"
#include "cluster/gossip/pool.h"
#include "config/config.h"
#include "http/api/near.h"

namespace pharos::agent {

using http::Coordinates;

// How the pool is set up for this agent.
gossip::PoolOptions MakeLanOptions(const Config& config, const std::string& node_id);
gossip::PoolOptions MakeWanOptions(const Config& config, const std::string& node_id);

// Of the gossip keys that the agent has or has had, as in FollowRequest. It reads the keyring
// file. Empty without gossip, or if that file is damaged.
std::vector<uint64_t> KeyFingerprints(const Config& config);

// A server of the datacenter as the pool knows it.
struct PoolServer {
  std::string address;  // Where other servers find it: IP:PORT.
  std::string node_id;
  bool left = false;  // Else it is alive.
};

class Pools {
 public:
  struct Events {
    // On the thread `gossip`: of the LAN pool.
    std::function<void(const gossip::MemberEvent&)> member = [](const gossip::MemberEvent&) {};
    // The same of the WAN pool; and how far it is to a datacenter, every few seconds.
    std::function<void(const gossip::MemberEvent&)> wan_member = [](const gossip::MemberEvent&) {};
    std::function<void(const std::string& datacenter, absl::Duration round_trip)> distance =
        [](const std::string&, absl::Duration) {};
    // Whether the WAN pool has told of all datacenters that there are; told again and again.
    std::function<void(bool complete)> wan_complete = [](bool) {};
    std::function<void(const gossip::UserEvent&)> user_event = [](const gossip::UserEvent&) {};
    // The servers of the datacenter that are in the pool, or left it; all of them, again and again.
    std::function<void(const std::vector<PoolServer>&)> servers =
        [](const std::vector<PoolServer>&) {};
    // Asked on the thread `gossip`: whether this agent looks after what others have missed.
    std::function<bool()> is_leader = [] { return false; };
    // Asked on any thread: of this agent; empty if it has none yet.
    std::function<std::string()> cluster_id = [] { return std::string(); };
    std::function<int64_t()> confirmed_unix_ms = [] { return 0; };  // For kConfirmedTag.
    // On the thread `gossip`: as in PoolEvents, and whether retry_join is to be resolved again.
    decltype(gossip::PoolEvents::joined) joined = nullptr, wan_joined = nullptr;
    std::function<bool()> wants_join = [] { return false; }, wants_wan_join = [] { return false; };
    // On the thread `gossip`, after each change: KeyFingerprints, with those of the LAN keyring.
    std::function<void(const std::vector<uint64_t>&)> keys = [](const std::vector<uint64_t>&) {};
    // Of a client agent, on the thread `gossip`: AddressCheck's input, and each change of its
    // result.
    std::function<bool()> has_server = [] { return false; };
    std::function<void(bool)> unreachable = [](bool) {};
    // The agent cannot go on; in words for the operator.
    std::function<void(const absl::Status&)> failed = [](const absl::Status&) {};
  };

  // Null without a LAN port. The error says what cannot be listened on, or read.
  static absl::StatusOr<std::unique_ptr<Pools>> Start(const Config& config,
                                                      const std::string& node_id,
                                                      const Events& events);
  // Ends the pools and their thread. Afterwards only coordinates() may be called.
  void Stop();
  ~Pools() { Stop(); }

  // Any thread, as all below. Null: this agent has no such pool.
  gossip::Pool* lan() const { return lan_.get(); }
  gossip::Pool* wan() const { return wan_.get(); }

  // Calls back on the thread `gossip`, by name.
  void ReadMembers(gossip::Pool& pool, std::function<void(std::vector<gossip::Member>)> done);
  // From another thread: leaves the pools and waits until that is done.
  void Leave(gossip::LeaveReason reason);
  // Of the nodes of the LAN pool, not more than a few seconds old.
  std::shared_ptr<const Coordinates> coordinates() const;
  // Grows whenever they change, and from one start to the next.
  uint64_t coordinates_index() const;
  // What the pools counted, not more than a few seconds old.
  std::vector<PoolFigures> figures() const;
  // Whether members of the LAN pool have been answering for longer than an AddressCheck takes.
  bool is_answered_steadily() const { return answered_rounds_ > AddressCheck::kRoundsMax; }
  // Keeps the coordinate of a node that does not gossip; at most kOtherCoordinatesMax.
  void SetCoordinate(const std::string& node, const gossip::Coordinate& coordinate);

  static constexpr size_t kOtherCoordinatesMax = 10'000;

 private:
  Pools() = default;
  absl::Status StartPools(const Config& config, const std::string& node_id, const Events& events);
  void Publish();
  void TellServers();
  void TellDistances() const;
  void TellKeys(const Events& events);
  void CountAnsweredRounds();
  void CheckAddress(const Events& events);
  // Pings the live servers that have never reached this agent.
  void ConfirmAddress();
  // A few random ones that have not left.
  std::vector<const gossip::Member*> ChooseMembers(const gossip::Serf& serf,
                                                   bool are_servers) const;
  void TestAddress(bool at_servers, bool also_tcp);
  std::shared_ptr<const Coordinates> ReadCoordinates() const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Brings the servers of the LAN pool into the WAN pool.
  void Flood();
  void TellWanComplete();
  // Says so when a server of another cluster has this datacenter's name.
  void WatchNamesakes();
  PoolsView view() const;

  // Ends after the pools, which close on it.
  std::unique_ptr<Loop> loop_;
  std::unique_ptr<gossip::Pool> lan_, wan_;
  std::unique_ptr<LoopTimer> publish_timer_, flood_timer_;
  bool flooding_ = false;
  absl::Duration flood_wait_;  // After a failure.
  NamesakeWatch namesakes_;
  AddressCheck address_check_;
  uint64_t received_ = 0;  // LAN messages, at the last check.
  uint64_t acks_ = 0;
  MonotonicTime acked_at_ = MonotonicTime::InfinitePast();
  std::atomic<int64_t> answered_rounds_ = 0;
  std::vector<uint64_t> configured_keys_, told_keys_;
  bool knows_keys_ = false;  // False if the keyring file was damaged at the start.
  MonotonicTime started_ = MonotonicTime::InfinitePast();
  std::string datacenter_, node_name_;
  std::function<void(const std::vector<PoolServer>&)> on_servers_;
  std::function<bool()> is_leader_;
  bool is_server_ = false;
  std::set<std::string> joined_lan_, joined_wan_;  // Since the last RepairKeys.
  std::shared_ptr<LoopMailbox> mailbox_;
  std::function<void(const std::string&, absl::Duration)> distance_;
  std::function<void(bool)> wan_complete_;
  mutable Mutex mutex_;
  std::shared_ptr<const Coordinates> coordinates_ ABSL_GUARDED_BY(mutex_);
  uint64_t coordinates_index_ ABSL_GUARDED_BY(mutex_) = 1;
  Coordinates other_coordinates_ ABSL_GUARDED_BY(mutex_);
  std::vector<PoolFigures> figures_ ABSL_GUARDED_BY(mutex_);
  bool stopped_ = false;
};

}  // namespace pharos::agent
