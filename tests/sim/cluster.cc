#include "tests/sim/cluster.h"

#include <cerrno>

#include "absl/strings/str_format.h"
#include "cluster/raft/servers/cluster_id.h"
#include "cluster/raft/servers/shared_identity.h"
#include "tests/sim/server.h"

namespace pharos::sim {
namespace {

constexpr int kClients = 3;  // Of the registers, and as many of the lock.
constexpr size_t kEventsMax = 100'000;

}  // namespace

Cluster::Cluster(const ClusterOptions& options)
    : options_(options),
      random_(options.seed),
      bootstrap_expect_(options.has_operator && random_.Below(2) == 0 ? 0 : options.servers) {
  for (int i = 0; i < options_.servers; ++i) NewServer();
}

Cluster::~Cluster() = default;

void Cluster::At(uint64_t delay_us, std::function<void()> what) {
  events_.emplace(std::pair(now_us_ + delay_us, sequence_++), std::move(what));
}

absl::Time Cluster::WallTime() const {
  return absl::FromUnixMicros(1'700'000'000'000'000 + static_cast<int64_t>(now_us_));
}

uint64_t Cluster::FastestClockUs(uint64_t at_us) const {
  uint64_t clock_us = at_us * kClockPercentMax / 100;
  for (const auto& [when_us, jump_us] : clock_jumps_) {
    if (when_us <= at_us) clock_us += jump_us;
  }
  return clock_us;
}

void Cluster::Fail(const std::string& why) {
  if (!report_.failure.empty()) return;
  report_.failure = absl::StrFormat("at %.3f s: %s", static_cast<double>(now_us_) / 1e6, why);
  if (!action_.empty()) report_.failure += "; the operator's last action: " + action_;
}

uint64_t Cluster::Delay() {
  // Mostly quick, now and then late, so that messages overtake each other.
  return random_.Below(20) == 0 ? random_.Below(300 * kMs) : random_.Below(10 * kMs);
}

bool Cluster::IsCut(const Server& from, const Server& to) const {
  const std::pair link(from.number(), to.number());
  return cuts_.contains(link) || lease_cuts_.contains(link);
}

void Cluster::Isolate(const Server& server) {
  for (const auto& other : servers_) {
    cuts_.insert({server.number(), other->number()});
    cuts_.insert({other->number(), server.number()});
  }
  ++report_.counts["cuts"];
}

void Cluster::Transmit(Server& from, Server& to, uint64_t delay_us,
                       std::function<void(cluster::RaftNode&)> receive) {
  if (IsCut(from, to) || !to.Admits(from)) return;
  auto arrive = [&to, id = to.id(), cluster_id = to.cluster_id, sender = from.self,
                 receive = std::move(receive)] {
    if (!to.is_up() || to.id() != id || to.cluster_id != cluster_id) return;
    if (!to.node().servers().Find(sender.raft_id())) to.node().Learn(sender, true);
    receive(to.node());
    to.node().Settle();
  };
  // It may arrive after a restart.
  At(delay_us,
     [&to, arrive = std::move(arrive)] { to.is_running() ? arrive() : to.Post(0, arrive); });
}

void Cluster::Deliver(Server& from, Server& to, peer::v1::Message message) {
  const auto chance = [this](double of) { return random_.Below(10'000) < of * 10'000; };
  if (chance(drop_)) return;
  const auto send = [this, &from, &to](peer::v1::Message copy) {
    Transmit(from, to, Delay(),
             [this, id = from.id(), sent = std::move(copy)](cluster::RaftNode& node) mutable {
               if (sent.has_raft()) NoteEarlyVote(node.engine(), sent.raft());
               node.Receive(id, std::move(sent));
             });
  };
  // A stream between servers doubles nothing; Raft's own messages bear it anyway.
  if (!message.has_write() && !message.has_membership() && chance(duplicate_)) send(message);
  send(std::move(message));
}

Cluster::Server& Cluster::NewServer() {
  return *servers_.emplace_back(std::make_unique<Server>(*this, static_cast<int>(servers_.size())));
}

std::vector<Cluster::Server*> Cluster::Wanted() const {
  std::vector<Server*> wanted;
  for (const auto& server : servers_) {
    if (server->is_wanted) wanted.push_back(server.get());
  }
  return wanted;
}

Cluster::Server& Cluster::AnyOf(const std::vector<Server*>& servers) {
  return *servers[random_.Below(static_cast<uint32_t>(servers.size()))];
}

void Cluster::StartServer(Server& server) {
  if (server.is_up() || !server.is_wanted) return;
  server.Start();
  early_vote_us_ = now_us_;
  departed_.erase(server.self.node_id());
  Introduce(server);
  server.Post(random_.Below(kHeartbeatMs * kMs), [this, &server] { TickServer(server); });
}

// As servers do by asking each other, which is not what is tried here.
void Cluster::Introduce(Server& server) {
  for (const auto& other : servers_) {
    if (other.get() == &server || !other->is_up() || IsCut(server, *other) ||
        IsCut(*other, server)) {
      continue;
    }
    if (cluster::ShareRaftId(server.self, other->self)) {
      if (!cluster::YieldsRaftId(server.self, other->self)) continue;
      ++report_.counts["copies refused"];
      server.is_wanted = false;
      Crash(server);
      return server.Wipe();
    }
    if (cluster::IsLaterRecovery(other->cluster_id, server.cluster_id) &&
        (cluster::AgeOfId(other->cluster_id, WallTime()) <
         absl::Microseconds(now_us_ - server.led_us))) {
      if (other->is_spare) Fail("a server has left its cluster for a recovery drill");
      // It stops being a server, and the operator does what its message says.
      ++report_.counts["former servers refused"];
      Crash(server);
      server.Wipe();
      server.cluster_id.clear();
      return;
    }
    if (server.cluster_id.empty() || other->cluster_id.empty() ||
        server.cluster_id == other->cluster_id) {
      server.node().Learn(other->self, true);
      other->node().Learn(server.self, true);
    }
  }
}

void Cluster::TickServer(Server& server) {
  server.node().SetDeparted(departed_);
  server.node().RunKeyTimers(absl::ToUnixMillis(WallTime()));
  server.node().Tick();
  server.WatchSource();
  if (server.node().engine().leader() != 0) server.led_us = now_us_;
  if (random_.Below(10) == 0) Introduce(server);
  server.Post(server.tick_us(), [this, &server] { TickServer(server); });
}

void Cluster::Crash(Server& server) {
  if (!server.is_up()) return;
  ++report_.counts["crashes"];
  CheckCounters(server);
  // In two statements, as compilers evaluate arguments in different orders.
  const bool after_write = random_.Below(2) == 0;
  server.Stop(after_write, random_.Below(2) == 0);
  if (!server.is_silent()) {
    for (Server* other : Wanted()) {
      other->Post(Delay(), [other, id = server.id()] {
        other->node().PeerLost(id);
        other->node().Settle();
      });
    }
  }
  At(random_.Below(4'000 * kMs), [this, &server] { StartServer(server); });
}

void Cluster::ScheduleFault() {
  if (peace_) return;
  // The operator waits for a healthy cluster between actions.
  At(200 * kMs + random_.Below((options_.has_operator ? 6'000 : 1'500) * kMs), [this] {
    if (!peace_ && !is_calm_) DoFault();
    ScheduleFault();
  });
}

void Cluster::DoFault() {
  const std::vector<Server*> wanted = Wanted();
  Server& one = AnyOf(wanted);
  switch (random_.Below(11)) {
    case 0:
    case 1:
      return Crash(one);
    case 2:
      for (Server* server : wanted) Crash(*server);
      return;
    case 3:
      return Isolate(one);
    case 4:  // One way.
      cuts_.insert({one.number(), AnyOf(wanted).number()});
      ++report_.counts["cuts"];
      return;
    case 5:
    case 6:
      cuts_.clear();
      return;
    case 7:
      drop_ = random_.Below(2) == 0 ? 0 : 0.15;
      duplicate_ = random_.Below(2) == 0 ? 0 : 0.15;
      return;
    case 8:
      one.SetSlowDisk(random_.Below(2) == 0);
      for (Server* server : wanted) server->SetDiskError(0);
      return;
    case 9:
      if (random_.Below(4) == 0) return one.HangDisk(random_.Below(8'000) * kMs);
      return one.SetDiskError(random_.Below(2) == 0 ? ENOSPC : EIO);
    default: {
      const uint64_t jump_ms = random_.Below(2'000);
      one.JumpClock(jump_ms);
      clock_jumps_.emplace_back(now_us_, jump_ms * kMs);
      early_vote_us_ = now_us_;
    }
  }
}

void Cluster::EndFaults() {
  cuts_.clear();
  lease_cuts_.clear();
  drop_ = duplicate_ = 0;
  for (const auto& server : servers_) {
    server->SetSlowDisk(false);
    server->SetDiskError(0);
  }
}

void Cluster::Heal() {
  peace_ = true;
  EndFaults();
  for (Server* server : Wanted()) StartServer(*server);
}

ClusterReport Cluster::Run() {
  for (Server* server : Wanted()) StartServer(*server);
  for (int client = 0; client < kClients; ++client) {
    At(2'000 * kMs + random_.Below(500 * kMs), [this] { RunClient(); });
    At(2'000 * kMs + random_.Below(500 * kMs), [this] { RunLockClient(0); });
  }
  At(0, [this] { Operate(); });
  At(0, [this] { RunAgent(); });
  At(3'000 * kMs, [this] { ScheduleFault(); });
  At(3'000 * kMs, [this] { ScheduleLeaseFault(); });
  At((3'000 + options_.fault_ms) * kMs, [this] { Heal(); });
  // It ends earlier once all requests have had their time and the cluster has settled.
  const uint64_t calm_us = (3'000 + options_.fault_ms + 5'000) * kMs;
  const uint64_t end_us = calm_us + options_.peace_ms * kMs;
  while (report_.failure.empty() && now_us_ < end_us &&
         (now_us_ < calm_us || settled_ticks_ < 20 || agent_.cluster_id != cluster_id_ ||
          HasSessionTimers() || HasUnappliedEntries() || !WhyUnsettled().empty())) {
    const auto first = events_.begin();
    now_us_ = first->first.first;
    const std::function<void()> event = std::move(first->second);
    events_.erase(first);
    event();
    CheckLeaders();
    if (events_.size() > kEventsMax) Fail("messages multiply without limit");
  }
  if (report_.failure.empty()) FinalCheck();
  // Any difference in the course of a run changes how many random numbers it draws.
  report_.counts["fingerprint"] = random_.Next() % 1'000'000'000;
  return report_;
}

}  // namespace pharos::sim
