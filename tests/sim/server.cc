#include "tests/sim/server.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>

#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "cluster/raft/servers/cluster_id.h"
#include "cluster/raft/storage/recover.h"

namespace pharos::sim {
namespace {

constexpr uint64_t kSeedsForEachWithFiles = 16;

}  // namespace

Cluster::Server::Server(Cluster& cluster, int number) : cluster_(cluster), number_(number) {
  self.set_raft_id(++cluster_.last_raft_id_);
  self.set_name(absl::StrCat("server-", number_));
  self.set_node_id(absl::StrCat("node-", number_));
  self.set_address(absl::StrCat("10.0.0.", number_, ":8300"));
  self.set_datacenter("dc1");
  self.set_log_version(cluster::kLogVersion);
  self.set_bootstrap_expect(cluster_.bootstrap_expect_);
  if (cluster_.options_.seed % kSeedsForEachWithFiles != 0) return;
  files_ = std::make_unique<RealLog>();
  files_->Replace(content_);
}

Cluster::Server::~Server() {
  if (node_ != nullptr) Stop(false);
}

uint64_t Cluster::Server::ClockUs() const {
  return clock_us_ + (cluster_.now_us_ - clock_set_us_) * clock_percent_ / 100;
}

void Cluster::Server::SetClockRate(uint64_t percent) {
  clock_us_ = ClockUs();
  clock_set_us_ = cluster_.now_us_;
  clock_percent_ = percent;
}

void Cluster::Server::Post(uint64_t delay_us, std::function<void()> work) {
  cluster_.At(delay_us, [this, incarnation = incarnation_, work = std::move(work)] {
    if (incarnation != incarnation_ || !is_up()) return;
    if (is_running()) return work();
    Post(paused_until_us_ - cluster_.now_us_ + 1 + cluster_.random_.Below(10 * kMs), work);
  });
}

void Cluster::Server::SetDiskError(int error) {
  disk_error_ = error;
  if (is_up()) disk_->SetFreeKilobytes(error == ENOSPC ? 0 : 32'768);
}

// Every transaction takes at least two writes.
RealLog::Fault Cluster::Server::NextFault() {
  return {.error = disk_error_, .good_writes = static_cast<int>(cluster_.random_.Below(2))};
}

absl::Status Cluster::Server::OpenLog() {
  absl::Status opened = files_ != nullptr  ? files_->Open(content_, NextFault())
                        : disk_error_ != 0 ? absl::UnavailableError("cannot write")
                                           : absl::OkStatus();
  if (absl::IsInternal(opened))
    cluster_.Fail(absl::StrCat("server ", number_, ": ", opened.message()));
  return opened;
}

void Cluster::Server::WatchSource() {
  const cluster::RaftEngine& engine = node_->engine();
  const bool is_unloaded = node_->Unload();
  const auto reopen = source_.Next({.is_storing = engine.is_storing(),
                                    .is_unloaded = is_unloaded,
                                    .is_led_by_other = !engine.is_leader() && engine.leader() != 0,
                                    .has_catalog = true,
                                    .is_state_trusted = engine.last_applied() > 0},
                                   engine.Now());
  if (!reopen) return;
  source_.OnOpened();
  discards_log_ = discards_log_ || reopen->discards_log;
  if (!OpenLog().ok()) return;
  ++cluster_.report_.counts["logs opened again"];
  if (discards_log_) {
    Wipe();
    if (!OpenLog().ok()) return;
  } else {
    peak_size_ = node_->peak_size();
  }
  led_term = 0;
  cluster_.early_vote_us_ = cluster_.now_us_;
  node_->Reset(self, peak_size_);
  CHECK(node_->Start(id() == 1).ok());
}

void Cluster::Server::Start() {
  if (discards_log_) Wipe();
  source_ = {};
  self.set_started_unix_ms(absl::ToUnixMillis(cluster_.WallTime()));
  ++incarnation_;
  paused_until_us_ = led_term = 0;
  disk_ = std::make_unique<cluster::MemoryDisk>(
      &content_, [this] { return ClockUs() / kMs; },
      [this](std::function<void()> work) {
        // A disk writes in order.
        disk_free_us_ = std::max(disk_free_us_, cluster_.now_us_) +
                        cluster_.random_.Below(slow_disk_ ? 40 * kMs : 5 * kMs);
        Post(disk_free_us_ - cluster_.now_us_, [this, work = std::move(work)] {
          work();
          cluster_.CheckLog(*this);
          node_->Settle();
        });
      });
  disk_->SetFilter([this](const cluster::LogState& state) {
    if (files_ == nullptr)
      return disk_error_ == EIO ? absl::UnavailableError("I/O error") : absl::OkStatus();
    absl::Status written = files_->Write(state, NextFault());
    ++cluster_.report_.counts[written.ok() ? "writes to files" : "failed writes to files"];
    return written;
  });
  cluster::RaftNodeOptions options;
  options.self = self;
  options.engine = {.id = id(),
                    .election_timeout_ms = kElectionMs,
                    .heartbeat_ms = kHeartbeatMs,
                    .snapshot_entries = 40,
                    .trailing_entries = 10};
  options.hold = absl::Seconds(3);
  options.autopilot.server_stabilization_time = absl::Seconds(1);
  options.autopilot.dead_after = absl::Milliseconds(kDeadAfterMs);
  options.peak_size = peak_size_;
  options.seed = cluster_.random_.Next();
  cluster::RaftNodeHost& host = *this;
  node_ = std::make_unique<cluster::RaftNode>(options, *disk_, host);
  SetDiskError(disk_error_);
  if (const absl::Status opened = OpenLog(); opened.ok()) {
    CHECK(node_->Start(id() == 1 || is_spare).ok());
  } else {
    ++cluster_.report_.counts["read-only starts"];
    node_->StartReadOnly(opened, true);
  }
}

void Cluster::Server::Stop(bool after_write, bool silently) {
  is_silent_ = silently;
  down_since_us_ = cluster_.now_us_;
  peak_size_ = node_->peak_size();
  disk_->Crash(after_write);
  disk_->SetFilter(nullptr);
  // What ran elsewhere is over; the engine waits for it.
  auto node = std::move(node_);
  node_ = nullptr;
  bool closed = false;
  node->Close([&closed] { closed = true; });
  // What ends may begin another snapshot, which is then given up.
  for (int i = 0; i < 10 && !closed; ++i) {
    for (auto& [work, done] : std::exchange(elsewhere_, {})) {
      work();
      done();
    }
    disk_->Finish();
  }
  CHECK(closed);
  node.reset();
  disk_.reset();
}

void Cluster::Server::Wipe() {
  content_ = {};
  if (files_ != nullptr) files_->Replace(content_);
  peak_size_ = 0;
  discards_log_ = false;
  self.set_raft_id(++cluster_.last_raft_id_);
}

void Cluster::Server::SetDisk(const cluster::LogState& content, const std::string& id) {
  content_ = content;
  cluster_id = id;
  if (files_ != nullptr) files_->Replace(content_);
}

void Cluster::Server::Recover() {
  peak_size_ = 0;
  cluster_id = cluster::RecoveredClusterId(cluster_id, cluster_.WallTime());
  absl::StatusOr<cluster::LogState> recovered = cluster::RecoverLog(content_, self, cluster_id, "");
  if (!recovered.ok())
    return cluster_.Fail("the recovery failed: " + recovered.status().ToString());
  content_ = *std::move(recovered);
  if (files_ != nullptr) files_->Replace(content_);
}

bool Cluster::Server::Admits(const Server& peer) {
  if (cluster_id.empty()) cluster_id = peer.cluster_id;
  return !peer.cluster_id.empty() && cluster_id == peer.cluster_id;
}

Cluster::Server* Cluster::Server::Find(uint64_t raft_id) const {
  const std::optional<peer::v1::Server> known = node_->servers().Find(raft_id);
  for (const auto& other : cluster_.servers_) {
    if (known && other->id() == raft_id && other->self.address() == known->address())
      return other.get();
  }
  return nullptr;
}

Cluster::Server* Cluster::Server::FindConnected(uint64_t raft_id) const {
  // A machine that is down says nothing any more.
  Server* const other = node_ == nullptr ? nullptr : Find(raft_id);
  return other != nullptr && (other->is_up() || other->is_silent_) ? other : nullptr;
}

bool Cluster::Server::SendTo(uint64_t to, peer::v1::Message message) {
  Server* const other = FindConnected(to);
  if (other != nullptr) cluster_.Deliver(*this, *other, std::move(message));
  return other != nullptr;
}

void Cluster::Server::SendSnapshotTo(uint64_t to, peer::v1::InstallSnapshot info,
                                     std::shared_ptr<const Blob> image) {
  if (node_ == nullptr) return;
  const uint64_t delay = 10 * kMs + cluster_.random_.Below(400 * kMs);
  if (Server* const other = Find(to)) {
    cluster_.Transmit(*this, *other, delay, [from = id(), info, image](cluster::RaftNode& node) {
      node.ReceiveSnapshot(from, info, std::make_shared<Blob>(*image->Read(0, image->size())));
    });
  }
  Post(delay + kMs, [this, to] { node_->SnapshotSent(to); });
}

void Cluster::Server::RunElsewhere(std::function<void()> work, std::function<void()> done) {
  elsewhere_.emplace_back(std::move(work), std::move(done));
  Post(cluster_.random_.Below(300 * kMs), [this] {
    if (elsewhere_.empty()) return;
    auto [job, finished] = std::move(elsewhere_.front());
    elsewhere_.pop_front();
    job();
    finished();
    node_->Settle();
  });
}

void Cluster::Server::OnClusterId(const std::string& id) {
  if (cluster_id.empty()) cluster_id = id;
  if (cluster_id != id) {
    cluster_.Fail(absl::StrFormat("server %d of %s has the log of %s", number_, cluster_id, id));
  }
}

void Cluster::Server::OnApplied(uint64_t index, Octets entry) {
  // While a server that has crashed is cleared away, it may do what nobody sees.
  if (node_ == nullptr) return;
  if (!node_->engine().is_storing()) ++cluster_.report_.counts["entries applied without storing"];
  const size_t hash = std::hash<std::string_view>()(AsText(entry));
  const auto [at, is_new] = cluster_.records_[cluster_id].entry_at.try_emplace(index, hash);
  if (!is_new && at->second != hash) {
    cluster_.Fail(absl::StrFormat("server %d applied another entry at index %d", number_, index));
  }
}

void Cluster::Server::OnDiverged(uint64_t index) {
  if (cluster_.corrupted_at_ == 0) {
    cluster_.Fail(absl::StrFormat("server %d diverged at index %d", number_, index));
  }
  ++cluster_.report_.counts["divergences repaired"];
  source_.OnDiverged(node_->engine().Now());
  // The operator restarts it.
  if (source_.is_diverged_again()) cluster_.At(0, [this] { cluster_.Crash(*this); });
}

void Cluster::Server::OnFatal(const std::string& why) {
  std::fprintf(stderr, "server %d stops: %s\n", number_, why.c_str());
  std::abort();
}

}  // namespace pharos::sim
