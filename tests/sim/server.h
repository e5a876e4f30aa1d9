// One simulated machine. Its disk stays when the server on it crashes.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "cluster/catalog/catalog_source.h"
#include "cluster/raft/engine/memory_disk.h"
#include "cluster/raft/raft_node.h"
#include "tests/sim/cluster.h"
#include "tests/sim/real_log.h"

namespace pharos::sim {

inline constexpr uint64_t kMs = 1'000;  // The simulation counts microseconds.
inline constexpr uint64_t kHeartbeatMs = 100;
inline constexpr uint64_t kElectionMs = 500;
inline constexpr uint64_t kDeadAfterMs = 5'000;
inline constexpr uint64_t kSessionTtlMs = 1'000;
inline constexpr uint64_t kLockDelayMs = 2'000;  // Longer than an election.
// The rates of clocks. The lease allows for one that is up to twice as fast as another.
inline constexpr uint64_t kClockPercentMin = 75, kClockPercentMax = 140;

class Cluster::Server : public cluster::RaftNodeHost {
 public:
  // It has a name, a node ID and an address that no other has.
  Server(Cluster& cluster, int number);
  ~Server() override;

  int number() const { return number_; }
  uint64_t id() const { return self.raft_id(); }
  bool is_up() const { return node_ != nullptr; }
  bool is_running() const { return is_up() && cluster_.now_us_ >= paused_until_us_; }
  bool is_silent() const { return is_silent_; }
  uint64_t paused_until_us() const { return paused_until_us_; }
  uint64_t down_since_us() const { return down_since_us_; }
  cluster::RaftNode& node() { return *node_; }
  uint64_t tick_us() const { return kHeartbeatMs * kMs * 100 / clock_percent_; }
  const cluster::LogState& content() const { return content_; }
  void JumpClock(uint64_t ms) { clock_us_ += ms * kMs; }
  void SetClockRate(uint64_t percent);
  void SetSlowDisk(bool slow) { slow_disk_ = slow; }
  // Writes fail with ENOSPC or EIO, also after a restart. 0 ends that.
  void SetDiskError(int error);
  void HangDisk(uint64_t us) { disk_free_us_ = std::max(disk_free_us_, cluster_.now_us_ + us); }
  // On each tick: does what CatalogSource decides.
  void WatchSource();
  // Its Raft thread does nothing for so long, while its clock runs on.
  void Pause(uint64_t us) { paused_until_us_ = cluster_.now_us_ + us; }

  // Runs `work` on its Raft thread, after a pause if there is one, unless it goes down first.
  void Post(uint64_t delay_us, std::function<void()> work);

  void Start();
  // The machine goes down before or after the write that is under way. Silently, the
  // others do not notice; else their connections to it end.
  void Stop(bool after_write, bool silently = true);
  // While it is down: empties the log, which gives it a new Raft ID.
  void Wipe();
  // While it is down: gives it a copy of a disk.
  void SetDisk(const cluster::LogState& content, const std::string& id);
  // While it is down: `operator raft recover`.
  void Recover();
  // The check of a peer's cluster ID. A server without one takes the peer's.
  bool Admits(const Server& peer);

  peer::v1::Server self;   // Changed only while it is down.
  std::string cluster_id;  // As in its data directory.
  uint64_t led_term = 0;   // The last in which it was seen to lead since it started.
  uint64_t led_us = 0;     // When it last knew of a leader.
  bool is_wanted = true;   // It starts again after a crash.
  bool is_spare = false;   // It is a cluster of its own, which nobody must move to.

 private:
  bool SendTo(uint64_t to, peer::v1::Message message) override;
  bool Reaches(uint64_t to) override { return FindConnected(to) != nullptr; }
  void SendSnapshotTo(uint64_t to, peer::v1::InstallSnapshot info,
                      std::shared_ptr<const Blob> image) override;
  void RunElsewhere(std::function<void()> work, std::function<void()> done) override;
  void OnPublished(const registry::Changes&) override {}
  void OnClusterId(const std::string& id) override;
  std::string NewClusterId() override { return is_spare ? cluster_id : "cluster"; }
  void OnApplied(uint64_t index, Octets entry) override;
  void OnDiverged(uint64_t index) override;
  [[noreturn]] void OnFatal(const std::string& why) override;

  uint64_t ClockUs() const;
  RealLog::Fault NextFault();
  absl::Status OpenLog();
  // The machine with that Raft ID, if it is where this server thinks it is; else null.
  Server* Find(uint64_t raft_id) const;
  // Likewise, if a connection to it seems to work.
  Server* FindConnected(uint64_t raft_id) const;

  Cluster& cluster_;
  const int number_;
  uint64_t clock_percent_ = 100;
  uint64_t incarnation_ = 0;
  uint64_t paused_until_us_ = 0;
  uint64_t clock_us_ = 1'000 * kMs, clock_set_us_ = 0;  // What it showed, and when.
  uint64_t disk_free_us_ = 0;
  uint64_t down_since_us_ = 0;
  uint32_t peak_size_ = 0;
  bool slow_disk_ = false;
  bool is_silent_ = false;
  bool discards_log_ = false;  // At the next start.
  int disk_error_ = 0;
  cluster::CatalogSource source_;
  cluster::LogState content_;
  std::unique_ptr<RealLog> files_;  // In some runs, which take longer.
  std::unique_ptr<cluster::MemoryDisk> disk_;
  std::unique_ptr<cluster::RaftNode> node_;
  std::deque<std::pair<std::function<void()>, std::function<void()>>> elsewhere_;
};

}  // namespace pharos::sim
