// One server of the replicated catalog. It connects the Raft engine, the state machine and the
// parts that speak the rest of the servers' protocol, and routes messages to them. Start reading at
// Settle.
//
// It is given messages, times and proposals, and knows neither sockets nor threads: tests/sim runs
// a whole cluster on one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cluster/raft/commit_feed.h"
#include "cluster/raft/divergence_check.h"
#include "cluster/raft/forwarded_writes.h"
#include "cluster/raft/history_check.h"
#include "cluster/raft/leader_writes.h"
#include "cluster/raft/server_changes.h"

namespace pharos::cluster {

class RaftNode : private RaftEngineHost {
 public:
  RaftNode(RaftNodeOptions options, RaftDisk& disk, RaftNodeHost& host);

  // With `bootstrap`, a server without a log begins a cluster by itself.
  absl::Status Start(bool bootstrap);
  // As in RaftEngine. The catalog stays, and CommitFeed keeps it current while the engine is
  // stopped.
  void StartReadOnly(const absl::Status& why, bool is_complete);
  void Stop(const absl::Status& why) { engine_.Stop(why); }
  bool Unload() { return engine_.Unload(); }
  void Reset(const peer::v1::Server& self, uint32_t peak_size);
  // Changes what self() says of this server's ACL settings.
  void SetOwnAcls(std::string policy, std::string primary_datacenter);
  void OnPeerCommit(uint64_t index, uint64_t term) { engine_.OnPeerCommit(index, term); }
  void DistrustState() { engine_.DistrustState(); }
  // Everything that waits is answered, then `closed` is called.
  void Close(std::function<void()> closed);

  // After each event (a message, a tick, a disk that has written), once: publishes what was
  // applied, answers those whose changes are visible, and sends on what waits.
  void Settle();
  // Once in every heartbeat time.
  void Tick();
  // As often, before Tick.
  void RunKeyTimers(int64_t now_unix_ms);
  void Receive(uint64_t from, peer::v1::Message message);
  // Whether receiving the message applies no entry, and so takes little time and memory.
  bool IsQuick(const peer::v1::Message& message) const;
  bool ReceiveSnapshot(uint64_t from, const peer::v1::InstallSnapshot& info,
                       std::shared_ptr<Blob> image);
  void SnapshotSent(uint64_t to) { engine_.SnapshotSent(to); }
  // Nothing reaches the server any more: what it was asked and has not answered it may have done.
  void PeerLost(uint64_t id);

  void Propose(Proposal proposal);
  void Read(ReadMode mode, StatusDone done);
  void ChangeMembership(peer::v1::MembershipRequest request, StatusDone done);
  void AskAutopilot(ServerHealth::Done done);

  // Who there is, as others tell: by asking each other, or by gossip. The leader makes members of
  // them. `alive` says whether it was heard of just now.
  void Learn(const peer::v1::Server& server, bool alive) {
    health_.known().Learn(server, alive, node_.Now().millis());
  }
  void SetDeparted(std::set<std::string> node_ids) { changes_.SetDeparted(std::move(node_ids)); }
  // This server has left, and its engine is not told so: from now on it sends no Raft messages,
  // which a leader would take for the wish to come back.
  void Retire() { retired_ = true; }
  bool is_retired() const { return retired_; }
  // From now on this server counts as unhealthy, so that no other is stopped too.
  void SetStopping() { node_.is_stopping = true; }
  bool is_stopping() const { return node_.is_stopping; }
  // Transfers the leadership once the writes in flight are committed, as their outcome would be
  // unknown otherwise. New writes wait for the next leader.
  void StepDown(uint64_t successor, StatusDone done);

  void RequestSnapshot() { engine_.RequestSnapshot(); }
  void ReplaceSnapshot() { engine_.ReplaceSnapshot(); }
  // An image of all that was applied. It is read once, on any thread.
  ByteSource TakeImage(int64_t time_unix_ms, registry::Secrets secrets);

  const peer::v1::Server& self() const { return options_.self; }
  const RaftEngine& engine() const { return engine_; }
  const StateMachine& state_machine() const { return state_machine_; }
  StateMachine& state_machine() { return state_machine_; }
  StateLimit& state_limit() { return state_limit_; }
  const DivergenceCheck& divergence() const { return divergence_; }
  const ServerHealth& servers() const { return health_; }
  const CatalogLag& lag() const { return lag_; }
  const ReadIndex& reads() const { return reads_; }
  uint32_t peak_size() const { return changes_.planner().peak_size(); }
  bool is_voter() const { return node_.Voters().contains(engine_.id()); }
  bool is_ready() const { return node_.is_ready_leader(); }
  // The leader as clients are told it; 0 if there is none, or while the cluster is forming.
  uint64_t announced_leader() const { return node_.is_forming ? 0 : engine_.leader(); }
  struct Counters {
    uint64_t forwarded, unknown_outcomes, confirm_rounds, expired_sessions;
  };
  Counters counters() const {
    return {forwarded_.count(), waiting_.unknown_outcomes(), reads_.rounds_started(),
            sessions_.expired_sessions()};
  }

 private:
  // RaftEngineHost.
  void Send(uint64_t to, peer::v1::Raft message) override;
  void SendSnapshot(uint64_t to, peer::v1::InstallSnapshot info,
                    std::shared_ptr<const Blob> image) override {
    host_.SendSnapshotTo(to, std::move(info), std::move(image));
  }
  absl::Status Apply(uint64_t index, Octets entry) override;
  ByteSource TakeImage() override;
  void OnEarlierEntries(std::span<const StoredEntry> entries) override {
    earlier_ = EarlierEntries::From(entries);
  }
  absl::Status Restore(const Blob& image) override;
  void Clear() override;
  void RunElsewhere(std::function<void()> work, std::function<void()> done) override {
    host_.RunElsewhere(std::move(work), std::move(done));
  }

  DivergenceCheck MakeDivergenceCheck() {
    return {engine_.id(), [this] { return state_machine_.Checksum(); }};
  }
  void NoticeLeadership();
  void ProposeClusterId();
  void PublishApplied();
  void Hint();
  void Describe(AutopilotState& state) const;
  void OnRaft(uint64_t from, const peer::v1::Raft& message);
  // The leader's rounds also carry the peak size, the state limit and checksums.
  void ExtendConfirm(peer::v1::Confirm& confirm) const;
  void OnConfirm(uint64_t from, const peer::v1::Confirm& confirm);
  void OnConfirmResult(uint64_t from, const peer::v1::ConfirmResult& result);

  RaftNodeOptions options_;
  RaftNodeHost& host_;
  StateMachine state_machine_;
  StateLimit state_limit_{state_machine_};
  EarlierEntries earlier_;  // From loading the log until the snapshot is restored.
  RaftEngine engine_;
  NodeContext node_{options_, host_, engine_, state_machine_};
  DivergenceCheck divergence_ = MakeDivergenceCheck();
  HistoryCheck history_{node_};
  ServerHealth health_{node_, [this](AutopilotState& state) { Describe(state); }};
  ReadIndex reads_{node_, [this](peer::v1::Confirm& confirm) { ExtendConfirm(confirm); }};
  ServerChanges changes_{node_, health_, [this] { reads_.StartRound(); }};
  CatalogLag lag_{node_.Now()};
  CommitFeed feed_{node_, health_.known(), lag_};
  SessionTimers sessions_{node_};
  WaitingProposals waiting_;
  LeaderWrites leader_writes_{node_, {waiting_, health_, reads_, sessions_, state_limit_}};
  ForwardedWrites forwarded_{node_, waiting_, health_};

  uint64_t last_leader_ = 0;  // The last that was known.
  bool is_proposing_cluster_id_ = false;
  std::map<uint64_t, uint64_t> commit_sent_;  // The newest commit index that a server was told.
  // The term and the last index in this follower's latest acknowledgement.
  std::pair<uint64_t, uint64_t> acknowledged_;
  bool is_taking_hint_ = false;
  std::function<void()> step_down_;  // While StepDown waits.
  bool closing_ = false;
  bool retired_ = false;
};

}  // namespace pharos::cluster
