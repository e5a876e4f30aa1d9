// The simulated clients: they write and read registers, and compete for a lock with sessions.

#include <array>

#include "absl/strings/match.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_cat.h"
#include "absl/strings/str_format.h"
#include "base/check.h"
#include "tests/sim/server.h"

namespace pharos::sim {
namespace {

using Kind = Operation::Kind;
using Result = Operation::Result;

// Clients stop at this length, which leaves room for probes and for the sessions' expiries.
constexpr size_t kHistoryMax = 500;
constexpr size_t kProbedHistoryMax = 750;
constexpr std::string_view kSessionPrefix = "00000000-0000-4000-8000-";

std::string KeyName(size_t key) { return absl::StrCat("r", key); }
bool IsService(size_t key) { return key < kRegisters && key % 2 == 0; }

std::string SessionId(size_t session) {
  return absl::StrFormat("%s%012d", std::string(kSessionPrefix), session);
}
// Such a session is invalidated by deregistering its node. The others are destroyed.
bool HasOwnNode(size_t session) { return session % 3 == 0; }
bool DeletesKey(size_t session) { return session % 5 == 0; }
std::string NodeOf(size_t session) {
  return HasOwnNode(session) ? absl::StrCat("holder-", session) : "alpha";
}

kv::v1::Request& AddRequest(cluster::Proposal& proposal, absl::Time now) {
  proposal.keys = std::make_shared<cluster::KeyCall>();
  proposal.keys->request.set_time_unix_ms(absl::ToUnixMillis(now));
  return proposal.keys->request;
}

catalog::v1::Register& AddNode(cluster::Proposal& proposal, const std::string& name,
                               absl::Time now) {
  proposal.command.set_time_unix_ms(absl::ToUnixMillis(now));
  catalog::v1::Register& change = *proposal.command.mutable_register_();
  change.mutable_node()->set_name(name);
  change.mutable_node()->set_address("10.0.0.1");
  return change;
}

cluster::Proposal MakeProposal(size_t key, const Operation& operation, absl::Time now) {
  cluster::Proposal proposal;
  if (IsService(key)) {
    catalog::v1::Service& service = *AddNode(proposal, "alpha", now).add_services();
    service.set_name(KeyName(key));
    service.set_port(static_cast<uint32_t>(operation.key.value));
  } else if (operation.kind == Kind::kCreate) {
    kv::v1::Session& session = *AddRequest(proposal, now).mutable_create_session();
    session.set_id(SessionId(operation.session));
    session.set_node(NodeOf(operation.session));
    session.set_ttl_ms(kSessionTtlMs);
    session.set_lock_delay_ns(kLockDelayMs * 1'000'000);
    session.set_deletes_keys(operation.deletes_key);
  } else if (operation.kind == Kind::kRenew) {
    AddRequest(proposal, now).set_renew_session(SessionId(operation.session));
  } else if (operation.kind == Kind::kEnd && HasOwnNode(operation.session)) {
    proposal.command.set_time_unix_ms(absl::ToUnixMillis(now));
    proposal.command.mutable_deregister()->set_node(NodeOf(operation.session));
  } else if (operation.kind == Kind::kEnd) {
    AddRequest(proposal, now).mutable_end_sessions()->add_ids(SessionId(operation.session));
  } else {
    kv::v1::Operation& write = *AddRequest(proposal, now).mutable_transaction()->add_operations();
    write.set_verb(operation.kind == Kind::kAcquire   ? kv::v1::Operation::VERB_LOCK
                   : operation.kind == Kind::kRelease ? kv::v1::Operation::VERB_UNLOCK
                                                      : kv::v1::Operation::VERB_SET);
    write.set_key(KeyName(key));
    write.set_value(absl::StrCat(operation.key.value));
    if (operation.session != 0) write.set_session(SessionId(operation.session));
  }
  return proposal;
}

Result ResultOf(Kind kind, const cluster::KeyCall* call) {
  if (call == nullptr) return Result::kDone;
  if (kind == Kind::kRenew) return call->result.has_session() ? Result::kDone : Result::kNoSession;
  if (call->result.errors().empty()) return Result::kDone;
  const kv::v1::Result::Error& error = call->result.errors(0);
  if (!error.is_conflict()) return Result::kNoSession;
  return absl::StrContains(error.what(), "lock delay") ? Result::kLockDelay : Result::kNotHolder;
}

// Its name in the report.
std::string CountedAs(const Operation& operation) {
  constexpr std::array kKinds = {"reads",    "writes",   "sessions created", "renewals",
                                 "destroys", "acquires", "releases"};
  constexpr std::array kResults = {"", " refused: not the holder", " refused: no session",
                                   " refused: lock-delay"};
  if (operation.kind == Kind::kEnd && HasOwnNode(operation.session)) return "invalidations";
  return absl::StrCat(kKinds.at(static_cast<size_t>(operation.kind)),
                      kResults.at(static_cast<size_t>(operation.result)));
}

}  // namespace

void Cluster::RunClient() {
  if (peace_) return;
  const size_t key = random_.Below(kRegisters);
  Server& server = AnyOf(Wanted());
  if (!server.is_running() || now_us_ < clients_wait_until_us_ ||
      histories_[key].size() >= kHistoryMax) {
    return At(100 * kMs, [this] { RunClient(); });
  }
  // Longer runs have slower clients, as the histories are limited.
  const uint64_t pause_us = random_.Below(static_cast<uint32_t>(options_.fault_ms * 4));
  const auto go_on = [this, pause_us](Result) { At(pause_us, [this] { RunClient(); }); };
  if (server.cluster_id != cluster_id_) {
    // Servers that a recovery has left out take writes, too. Those are lost.
    if (!server.cluster_id.empty()) WriteUnrecorded(server, key);
    go_on(Result::kDone);
  } else if (random_.Below(2) == 0) {
    Write(server, key, {.kind = Kind::kWrite}, go_on);
  } else {
    Read(server, key, AnyReadMode(), go_on);
  }
}

// It keeps its session until it is told that the session has ended, and often renews it too late.
void Cluster::RunLockClient(size_t session) {
  if (peace_ || histories_[kLockKey].size() >= kHistoryMax) return;
  Server& server = AnyOf(Wanted());
  if (!server.is_running() || now_us_ < clients_wait_until_us_ ||
      server.cluster_id != cluster_id_) {
    return At(100 * kMs, [this, session] { RunLockClient(session); });
  }
  if (session == 0) return CreateSession(server);
  const uint64_t pause_us = random_.Below(static_cast<uint32_t>(options_.fault_ms * 10));
  const auto go_on = [this, pause_us, session](Result result) {
    At(pause_us,
       [this, kept = result == Result::kNoSession ? 0 : session] { RunLockClient(kept); });
  };
  const uint32_t choice = random_.Below(16);
  if (choice < 4) return Read(server, kLockKey, AnyReadMode(), go_on);
  const Kind kind = choice < 10   ? Kind::kAcquire
                    : choice < 13 ? Kind::kRelease
                    : choice < 15 ? Kind::kRenew
                                  : Kind::kEnd;
  Write(server, kLockKey, {.kind = kind, .session = session, .deletes_key = DeletesKey(session)},
        go_on);
}

void Cluster::CreateSession(Server& server) {
  const size_t session = ++last_session_;
  if (HasOwnNode(session)) {
    cluster::Proposal node;
    AddNode(node, NodeOf(session), WallTime());
    node.done = [](const absl::StatusOr<uint64_t>&) {};
    server.node().Propose(std::move(node));
  }
  Write(server, kLockKey,
        {.kind = Kind::kCreate, .session = session, .deletes_key = DeletesKey(session)},
        [this, session, at = histories_[kLockKey].size()](Result result) {
          // A client learns a session's ID only from the answer.
          std::optional<Operation>& created = histories_[kLockKey][at];
          if (result != Result::kDone || (created && created->ended == Operation::kNever))
            created.reset();
          At(10 * kMs, [this, kept = created ? session : 0] { RunLockClient(kept); });
        });
}

cluster::ReadMode Cluster::AnyReadMode() {
  return random_.Below(2) == 0 ? cluster::ReadMode::kDefault : cluster::ReadMode::kConsistent;
}

void Cluster::Write(Server& server, size_t key, Operation operation, const Then& then) {
  History& history = histories_[key];
  operation.key.value = next_value_++ % 60'000;
  operation.begun = now_us_;
  cluster::Proposal proposal = MakeProposal(key, operation, WallTime());
  proposal.done = [this, key, at = history.size(), call = proposal.keys,
                   then](const absl::StatusOr<uint64_t>& outcome) {
    std::optional<Operation>& recorded = histories_[key][at];
    if (outcome.ok()) {
      recorded->ended = now_us_;
      recorded->result = ResultOf(recorded->kind, call.get());
      ++report_.counts[CountedAs(*recorded)];
      At(1, [this, key] { ProbeDeposedLeaders(key); });
    } else if (absl::IsUnknown(outcome.status())) {
      ++report_.counts[key == kLockKey ? "lock operations of unknown outcome"
                                       : "writes of unknown outcome"];
    } else {
      // It says that nothing was done, so a read that sees it is a failure.
      recorded.reset();
      ++report_.counts["requests that failed"];
    }
    then(recorded ? recorded->result : Result::kDone);
  };
  history.emplace_back(operation);
  server.node().Propose(std::move(proposal));
  server.node().Settle();
}

void Cluster::WriteUnrecorded(Server& server, size_t key) {
  cluster::Proposal proposal = MakeProposal(
      key, {.kind = Kind::kWrite, .key = {.value = next_value_++ % 60'000}}, WallTime());
  proposal.done = [](const absl::StatusOr<uint64_t>&) {};
  server.node().Propose(std::move(proposal));
  server.node().Settle();
}

// The two steps of ServerCatalog::WhenReadable. The first runs on the thread of the request, so it
// also answers while the Raft thread is paused.
void Cluster::Read(Server& server, size_t key, cluster::ReadMode mode, const Then& then) {
  const auto done = [this, &server, key, mode, then, at = histories_[key].size(),
                     begun = now_us_](const absl::Status& status) {
    then(Result::kDone);
    if (!status.ok() || !server.is_up()) return;
    const bool is_default = mode == cluster::ReadMode::kDefault;
    const uint64_t slack_us = is_default ? StalenessAllowed(server, begun) : 0;
    ++report_.counts[!is_default     ? "consistent reads"
                     : slack_us == 0 ? "default reads"
                                     : "default reads that may be stale"];
    if (key == kLockKey) ++report_.counts["reads of the lock"];
    histories_[key][at] =
        Operation{.key = StateOf(server, key), .begun = begun - slack_us, .ended = now_us_};
  };
  histories_[key].emplace_back();
  cluster::RaftNode& node = server.node();
  if (cluster::IsCoveredByLease(mode, node.reads().lease_end(),
                                [&node] { return node.engine().Now(); })) {
    ++report_.counts["reads under the lease"];
    if (!server.is_running()) ++report_.counts["reads under the lease of a paused leader"];
    if (node.engine().change_pending()) ++report_.counts["reads during a membership change"];
    return done(absl::OkStatus());
  }
  if (!server.is_running()) return then(Result::kDone);
  node.Read(mode, done);
  node.Settle();
}

void Cluster::Probe(Server& server, size_t key, Kind kind) {
  if (peace_ || !server.is_up() || server.cluster_id != cluster_id_ ||
      histories_[key].size() >= kProbedHistoryMax) {
    return;
  }
  if (kind == Kind::kRead) return Read(server, key, cluster::ReadMode::kDefault, [](Result) {});
  if (server.is_running()) Write(server, key, {.kind = kind}, [](Result) {});
}

KeyState Cluster::StateOf(Server& server, size_t key) {
  const cluster::StateMachine& state = server.node().state_machine();
  if (IsService(key)) {
    const Published<registry::Snapshot>::ReadGuard snapshot(state.published());
    const registry::ServiceEntry* entry = snapshot->FindService(KeyName(key));
    return {.value = entry == nullptr ? 0 : entry->instances[0]->service->port};
  }
  const Published<kv::Store>::ReadGuard store(state.published_keys());
  const kv::Entry* entry = store->keys.Find(KeyName(key));
  if (entry == nullptr) return {};
  KeyState read{.lock_index = entry->fields().lock_index};
  CHECK(absl::SimpleAtoi(std::string(entry->value()), &read.value));
  CHECK(
      entry->session().empty() ||
      absl::SimpleAtoi(std::string(entry->session().substr(kSessionPrefix.size())), &read.holder));
  return read;
}

}  // namespace pharos::sim
