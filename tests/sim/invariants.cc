// What must hold in a simulated cluster.

#include <algorithm>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/strings/str_join.h"
#include "base/check.h"
#include "kv/image.h"
#include "registry/copies/image.h"
#include "tests/sim/server.h"

namespace pharos::sim {
namespace {

// Independent of the servers' own checksum.
std::vector<std::string> RecordsOf(const cluster::StateMachine& state) {
  std::vector<std::string> records;
  const Published<registry::Snapshot>::ReadGuard snapshot(state.published());
  registry::WriteImage(*snapshot, [&records](const std::string& octets) {
    catalog::v1::ImageChunk chunk;
    CHECK(chunk.ParseFromString(octets));
    for (const auto& record : chunk.records()) records.push_back(record.SerializeAsString());
  });
  std::ranges::sort(records);
  kv::WriteImage(state.keys(), "",
                 [&records](std::string chunk) { records.push_back(std::move(chunk)); });
  return records;
}

}  // namespace

Cluster::Server* Cluster::Leader() const {
  const auto records = records_.find(cluster_id_);
  if (records == records_.end() || records->second.leader_of_term.empty()) return nullptr;
  for (Server* server : Wanted()) {
    if (server->is_up() && server->cluster_id == cluster_id_ && server->node().is_ready() &&
        server->node().engine().term() == records->second.leader_of_term.rbegin()->first) {
      return server;
    }
  }
  return nullptr;
}

std::string Cluster::WhyUnsettled() const {
  Server* const leader = Leader();
  if (leader == nullptr) return "there is no leader";
  const cluster::AutopilotState state = leader->node().servers().State();
  if (!state.healthy) return absl::StrJoin(cluster::WhyUnhealthy(state), "; ");
  if (leader->node().engine().change_pending()) return "a membership change is pending";
  const std::vector<Server*> wanted = Wanted();
  for (Server* server : wanted) {
    if (!server->is_up() ||
        std::ranges::count(state.servers, server->id(), &cluster::AutopilotServer::id) == 0) {
      return absl::StrFormat("server %d is not a member", server->number());
    }
    if (server->node().divergence().verified_at() < corrupted_at_) {
      return absl::StrFormat("the data of server %d are not verified", server->number());
    }
  }
  return state.servers.size() == wanted.size() ? "" : "a former server is still a member";
}

std::string Cluster::DescribeServers() const {
  std::string text;
  for (Server* server : Wanted()) {
    if (!server->is_up()) continue;
    const cluster::RaftEngine& engine = server->node().engine();
    absl::StrAppendFormat(
        &text, "\n  server %d: ID %d, term %d, leader %d, last %d, applied %d, %d voters",
        server->number(), engine.id(), engine.term(), engine.leader(), engine.last_index(),
        engine.last_applied(),
        std::ranges::count(engine.configuration(), cluster::RaftRole::kVoter,
                           &cluster::RaftServer::role));
  }
  return text;
}

// On any server, as followers apply the last expiry after the leader.
bool Cluster::HasSessionTimers() const {
  return std::ranges::any_of(Wanted(), [](Server* server) {
    if (!server->is_up()) return true;
    const kv::Store& store = server->node().state_machine().keys();
    return store.sessions.size() + store.lock_delays.size() > 0;
  });
}

// A disk that hung may commit a write long after its client has given up.
bool Cluster::HasUnappliedEntries() const {
  Server* const leader = Leader();
  return leader == nullptr || std::ranges::any_of(Wanted(), [leader](Server* server) {
           return !server->is_up() ||
                  server->node().engine().last_applied() != leader->node().engine().last_index();
         });
}

void Cluster::CheckLeaders() {
  for (const auto& server : servers_) {
    if (!server->is_up() || !server->node().engine().is_leader()) continue;
    const uint64_t term = server->node().engine().term();
    // The first leader has no cluster ID at first, and is recorded again once it has one.
    if (!server->cluster_id.empty() && std::exchange(server->led_term, term) == term) continue;
    const auto [at, is_new] =
        records_[server->cluster_id].leader_of_term.try_emplace(term, server->id());
    if (is_new) {
      ++report_.counts["leaders"];
      At(1, [this, &leader = *server] { ProbeNewLeader(leader); });
    }
    if (at->second != server->id()) {
      Fail(
          absl::StrFormat("servers %d and %d both led in term %d", at->second, server->id(), term));
    }
  }
}

void Cluster::CheckMembership() {
  Server* const leader = Leader();
  if (leader == nullptr) return;
  const cluster::AutopilotState state = leader->node().servers().State();
  const auto voters = static_cast<size_t>(std::ranges::count(
      state.servers, cluster::RaftRole::kVoter, &cluster::AutopilotServer::role));
  if (voters < voters_min_) {
    Fail(absl::StrFormat("the cluster shrank to %d voters; expected %d", voters, voters_min_));
  }
  if (!state.healthy) return;
  if (voters < state.servers.size()) Fail("the cluster is called healthy before a server votes");
  for (const auto& server : servers_) {
    const bool has_clone = std::ranges::count(servers_, server->id(), &Server::id) > 1;
    const bool is_member = !has_clone && std::ranges::count(state.servers, server->id(),
                                                            &cluster::AutopilotServer::id) > 0;
    // After a pause, the leader takes the answers that have waited for new ones.
    const uint64_t since_us = std::max(server->down_since_us(), leader->paused_until_us());
    if (is_member && !server->is_up() && now_us_ > since_us + 1'000 * kMs) {
      Fail(absl::StrFormat("the cluster is called healthy while server %d is down",
                           server->number()));
    }
  }
}

// Raft, section 5.3: an entry of the same index and term is the same everywhere, and so is what
// stands before it. The latter follows when the entry before it is of the same term everywhere.
void Cluster::CheckLog(const Server& server) {
  auto& log_at = records_[server.cluster_id].log_at;
  uint64_t previous_term = 0;  // Not known.
  for (const cluster::LogEntry& entry : server.content().entries) {
    const uint64_t index = entry.index;
    const Records::LogEntry seen{.hash = std::hash<std::string>()(*entry.data),
                                 .after_term = previous_term};
    Records::LogEntry& known = log_at.try_emplace({index, entry.term}, seen).first->second;
    if (known.after_term == 0) known.after_term = seen.after_term;
    if (known.hash != seen.hash || (seen.after_term != 0 && known.after_term != seen.after_term)) {
      Fail(absl::StrFormat("the log of server %d has another entry %d of term %d than others",
                           server.number(), index, entry.term));
    }
    previous_term = entry.term;
  }
}

// When it crashes, and at the end.
void Cluster::CheckCounters(Server& server) {
  const cluster::RaftNode& node = server.node();
  report_.counts["snapshots installed"] += node.engine().counters().snapshots_installed;
  report_.counts["sessions expired"] += node.counters().expired_sessions;
  if (node.engine().counters().messages_invalid > 0 || node.engine().has_other_history()) {
    Fail(absl::StrFormat("server %d took a peer's message for invalid", server.number()));
  }
}

// By the fastest clock, no TTL or lock-delay may end early, whichever servers have led.
void Cluster::CheckHistory(Server& leader, size_t key) {
  std::vector<Operation> history;
  for (const std::optional<Operation>& operation : histories_[key]) {
    if (operation) history.push_back(*operation);
  }
  history.push_back({.key = StateOf(leader, key), .begun = now_us_, .ended = now_us_ + 1});
  for (Operation& operation : history) {
    operation.begun = FastestClockUs(operation.begun);
    if (operation.ended != Operation::kNever) operation.ended = FastestClockUs(operation.ended);
  }
  // Servers count whole milliseconds.
  if (!IsLinearizable(history, {.lifetime = (2 * kSessionTtlMs - 1) * kMs,
                                .lock_delay = (kLockDelayMs - 1) * kMs})) {
    Fail(absl::StrFormat("the %d operations on %s are not linearizable", history.size(),
                         key == kLockKey ? "the lock" : absl::StrFormat("register %d", key)));
  }
}

void Cluster::FinalCheck() {
  if (const std::string why = WhyUnsettled(); !why.empty())
    return Fail("the cluster did not settle: " + why + DescribeServers());
  if (HasSessionTimers()) return Fail("a session or a lock-delay did not end");
  if (agent_.cluster_id != cluster_id_)
    return Fail("the agent has not found the recovered cluster: " + agent_.refusal.ToString());
  Server& leader = *Leader();
  for (Server* server : Wanted()) {
    const cluster::RaftNode& node = server->node();
    CheckCounters(*server);
    if (RecordsOf(node.state_machine()) != RecordsOf(leader.node().state_machine())) {
      Fail(absl::StrFormat("server %d (applied %d) and the leader (applied %d) have different data",
                           server->number(), node.engine().last_applied(),
                           leader.node().engine().last_applied()));
    }
  }
  for (size_t key = 0; key < histories_.size(); ++key) CheckHistory(leader, key);
}

}  // namespace pharos::sim
