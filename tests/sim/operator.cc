// The simulated operator follows the guides: one procedure at a time, each once the cluster is
// healthy again.

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "base/check.h"
#include "tests/sim/server.h"

namespace pharos::sim {
namespace {

constexpr size_t kServersMin = 3, kServersMax = 7;
// What a replacement has in common with the lost server.
constexpr uint32_t kSameName = 1, kSameNodeId = 2, kSameAddress = 4;

bool ShareIdentity(const peer::v1::Server& a, const peer::v1::Server& b) {
  return a.name() == b.name() || a.node_id() == b.node_id() || a.address() == b.address();
}

}  // namespace

// The fewest voters that docs/guides/servers.md promises for a cluster of this size.
size_t Cluster::ExpectedSize(size_t size) const {
  const size_t odd = size - (size % 2 == 0 ? 1 : 0);
  return bootstrap_expect_ == 0 ? odd : std::min(size, static_cast<size_t>(bootstrap_expect_));
}

void Cluster::Operate() {
  At(200 * kMs, [this] { Operate(); });
  CheckMembership();
  // A copy, as the step replaces itself.
  if (const std::function<void()> step = next_step_) step();
  if (next_step_ != nullptr || !WhyUnsettled().empty()) {
    settled_ticks_ = 0;
    return;
  }
  // The planner has to see the cluster healthy, too.
  if (++settled_ticks_ < 4) return;
  corrupted_at_ = 0;
  voters_min_ = ExpectedSize(Wanted().size());
  if (peace_) return;
  settled_ticks_ = std::min(settled_ticks_, 4);
  if (!options_.has_operator) return;
  settled_ticks_ = 0;
  is_calm_ = false;
  BeginAction();
  ++report_.counts["operator: " + action_];
}

void Cluster::BeginAction() {
  const size_t size = Wanted().size();
  Server& server = AnyOf(Wanted());
  switch (random_.Below(17)) {
    case 0:
      if (size >= kServersMax) return Leave(server);
      action_ = "add";
      return StartServer(NewServer());
    case 1:
      if (size > kServersMin) return Leave(server);
      [[fallthrough]];
    case 2:
      action_ = "force-leave";
      Retire(server);
      departed_.insert(server.self.node_id());
      voters_min_ = std::min(voters_min_, ExpectedSize(size - 1));
      // A small cluster gets a new server, once the former one is gone.
      next_step_ = [this] {
        if (!WhyUnsettled().empty()) return;
        if (Wanted().size() < kServersMin) StartServer(NewServer());
        next_step_ = nullptr;
      };
      return;
    case 3:
      action_ = "rename";
      Crash(server);
      server.self.set_name(absl::StrCat("renamed-", sequence_));
      if (random_.Below(2) == 0) server.self.set_address(absl::StrCat("moved-", sequence_));
      return;
    case 4:
      action_ = "long reboot";
      server.is_wanted = false;
      Crash(server);
      next_step_ = [this, &server, until_us = now_us_ + 2 * kDeadAfterMs * kMs] {
        server.is_wanted = now_us_ >= until_us;
        StartServer(server);
        if (server.is_wanted) next_step_ = nullptr;
      };
      return;
    case 5:
      action_ = "wipe";
      Crash(server);
      server.Wipe();
      server.cluster_id.clear();
      --voters_min_;
      return;
    case 6:
      if (!retired_.empty() && size < kServersMax) return ReturnRetired();
      [[fallthrough]];
    case 7:
      return Recover();
    case 8:
      return Corrupt(server);
    case 9:
      return ReplaceRapidly(3);
    case 10:
      return Clone();
    case 11:
      return RollBack();
    case 12:
      return RunOtherCluster(true);
    case 13:
      return RunOtherCluster(false);
    default:
      return Replace(server, random_.Below(8));
  }
}

void Cluster::Retire(Server& server) {
  server.is_wanted = false;
  Crash(server);
  retired_.push_back(&server);
}

void Cluster::Replace(Server& lost, uint32_t shared) {
  action_ =
      absl::StrCat("replace", shared & kSameName ? " name" : "", shared & kSameNodeId ? " ID" : "",
                   shared & kSameAddress ? " address" : "");
  Retire(lost);
  Server& successor = NewServer();
  if (shared & kSameName) successor.self.set_name(lost.self.name());
  if (shared & kSameNodeId) successor.self.set_node_id(lost.self.node_id());
  if (shared & kSameAddress) successor.self.set_address(lost.self.address());
  StartServer(successor);
  if (shared & (kSameName | kSameNodeId)) --voters_min_;
}

// Each step waits only until /v1/status/ready succeeds on the new server.
void Cluster::ReplaceRapidly(int count) {
  Replace(*Wanted().front(), 0);
  action_ = "replace rapidly";
  next_step_ = [this, count, &successor = *servers_.back()] {
    Server* const leader = Leader();
    if (leader == nullptr || !leader->is_running() || !successor.is_running() ||
        !successor.node().is_voter())
      return;
    const cluster::AutopilotState state = leader->node().servers().State();
    const auto member =
        std::ranges::find(state.servers, successor.id(), &cluster::AutopilotServer::id);
    if (member == state.servers.end() || member->role != cluster::RaftRole::kVoter ||
        state.replacement == successor.id())
      return;
    next_step_ = nullptr;
    if (count > 1) ReplaceRapidly(count - 1);
  };
}

// With its disk. It takes the place of the servers that have its name, node ID or address.
void Cluster::ReturnRetired() {
  action_ = "return";
  Server& returning = AnyOf(retired_);
  std::vector<Server*> in_the_way = Wanted();
  std::erase_if(in_the_way,
                [&](const Server* other) { return !ShareIdentity(other->self, returning.self); });
  if (in_the_way.size() > 1) return;
  std::erase(retired_, &returning);
  if (!in_the_way.empty()) {
    Retire(*in_the_way[0]);
    departed_.insert(in_the_way[0]->self.node_id());
    voters_min_ = std::min(voters_min_ - 1, ExpectedSize(Wanted().size()));
  }
  returning.is_wanted = true;
  StartServer(returning);
}

void Cluster::Leave(Server& server) {
  action_ = "leave";
  voters_min_ = std::min(voters_min_, ExpectedSize(Wanted().size() - 1));
  const auto is_removed = std::make_shared<bool>(false);
  next_step_ = [this, &server, is_removed] {
    if (*is_removed) next_step_ = nullptr;
    if (*is_removed || !server.is_up()) return;
    peer::v1::MembershipRequest request;
    const bool leads = server.node().engine().is_leader();
    leads ? request.set_transfer_to(0) : request.set_remove(server.id());
    server.node().ChangeMembership(request, [this, &server, leads,
                                             is_removed](const absl::Status& status) {
      if (leads || !(status.ok() || absl::IsNotFound(status)) || std::exchange(*is_removed, true))
        return;
      departed_.insert(server.self.node_id());
      At(0, [this, &server] { Retire(server); });
    });
  };
}

// The servers that were given up come back with their disks, and at first cannot reach the
// survivor.
void Cluster::Recover() {
  action_ = "recover";
  const std::vector<Server*> wanted = Wanted();
  for (Server* server : wanted) Crash(*server);
  Server& survivor = **std::ranges::max_element(wanted, {}, [](const Server* server) {
    const cluster::LogState& log = server->content();
    const uint64_t term = !log.entries.empty() ? log.entries.back().term
                          : log.snapshot       ? log.snapshot->term
                                               : 0;
    return std::pair(term, log.last_index);
  });
  survivor.Recover();
  cluster_id_ = survivor.cluster_id;
  voters_min_ = 1;
  Isolate(survivor);
  At(6'000 * kMs, [this] { cuts_.clear(); });
  // Those that have elected a leader meanwhile stay apart, until the operator discards their logs.
  next_step_ = [this, until_us = now_us_ + 8'000 * kMs] {
    if (now_us_ < until_us) return;
    for (Server* server : Wanted()) {
      if (server->cluster_id.empty() || server->cluster_id == cluster_id_) continue;
      Crash(*server);
      server->Wipe();
      server->cluster_id.clear();
    }
    next_step_ = nullptr;
  };
}

// As a fault of the memory would, behind the log's back.
void Cluster::Corrupt(Server& server) {
  action_ = "corrupt";
  // Further faults could spread it to a second server through a snapshot. If that makes a tie, the
  // servers rightly wait for a restore.
  if (Wanted().size() % 2 == 0) {
    is_calm_ = true;
    EndFaults();
  }
  cluster::StateMachine& state = server.node().state_machine();
  log::v1::Entry entry;
  kv::v1::Operation& set = *entry.add_requests()->mutable_transaction()->add_operations();
  set.set_verb(kv::v1::Operation::VERB_SET);
  set.set_key(absl::StrCat("corrupt-", sequence_));
  CHECK(state.Apply(state.applied_index(), entry).ok());
  server.node().Settle();
  // Checksums are taken once for each index.
  Server& leader = *Leader();
  corrupted_at_ = leader.node().engine().last_index() + 1;
  voters_min_ = 2;
  next_step_ = [this] {
    Server* const leads = Leader();
    if (leads == nullptr) return;
    if (leads->node().engine().commit_index() < corrupted_at_)
      return WriteUnrecorded(*leads, kLockKey + 1);
    next_step_ = nullptr;
  };
}

}  // namespace pharos::sim
