// The catalog as a server has it, and the one way to change it: propose a command, and hear when it
// is committed and visible. Runs this server's RaftNode on a thread of its own, with its disk and
// its messages. In development mode, and in tests, it is a cluster of one server in memory by the
// same code.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "absl/status/statusor.h"
#include "base/clock.h"
#include "base/threads/loop.h"
#include "cluster/catalog/agent_desk.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/freshness_tracker.h"
#include "cluster/catalog/key_access.h"
#include "cluster/catalog/last_contact.h"
#include "cluster/catalog/own_changes.h"
#include "cluster/catalog/proposal_queue.h"
#include "cluster/catalog/raft_transport.h"
#include "cluster/catalog/server_admin.h"
#include "cluster/catalog/server_status.h"
#include "cluster/catalog/server_storage.h"
#include "cluster/catalog/state_limit_watch.h"
#include "cluster/members/membership.h"
#include "cluster/members/node_claims.h"
#include "cluster/members/node_contacts.h"
#include "cluster/raft/raft_node.h"
#include "cluster/raft/servers/cluster_id.h"
#include "proto/catalog.pb.h"

namespace pharos::cluster {

class PartCache;

class ServerCatalog : public CatalogAccess, private RaftNodeHost {
 public:
  // A cluster of one in memory. Starts the thread `raft`. `clock` is borrowed.
  ServerCatalog(std::string datacenter, const Clock& clock);
  // What `options` say. An error leaves nothing running. A disk that fails is none.
  static absl::StatusOr<std::unique_ptr<ServerCatalog>> Start(ServerCatalogOptions options,
                                                              const Clock& clock);
  // Proposals that have no outcome yet are answered with Unavailable or Unknown. With a disk, a
  // snapshot is written first (for at most 10 s), so that the next start has the whole catalog even
  // before there is a leader.
  void Stop();
  ~ServerCatalog() override { Stop(); }

  // CatalogAccess.
  using CatalogAccess::Propose;
  void Propose(catalog::v1::Command command, Author author, Done done) override {
    proposals_.Add(std::move(command), std::move(author), std::move(done));
  }
  bool IsReadable(ReadMode mode) const override;
  void WhenReadable(ReadMode mode, StatusDone done) override;
  Subscription Subscribe(Observer observer) override {
    return published_changes_.Add(std::move(observer));
  }
  Subscription OnCaughtUp(std::function<void()> listener) override {
    return on_caught_up_.Add(std::move(listener));
  }
  // Until the leader, or its log, was heard since the start, what is published is old, or nothing.
  const registry::SharedFreshness& freshness() const override { return freshness_.shared(); }
  const Published<registry::Snapshot>& published() const override { return *published_; }
  bool has_leader() const override { return has_leader_.load(std::memory_order_acquire); }
  bool is_leader() const override { return is_leader_.load(std::memory_order_acquire); }
  absl::Duration last_contact() const override;
  void WithStatus(View view, std::function<void(ConsensusStatus)> done) override;
  ConsensusStatus status() override;
  ServerAdmin* admin() override { return admin_.get(); }
  KeyAccess* keys() const override { return keys_.get(); }
  const CatalogStreamCounters* stream_counters() const override {
    return desk_ == nullptr ? nullptr : &desk_->counters();
  }

  // Answers what other agents ask of other datacenters, and by HTTP, while the token lives; without
  // one it is refused. `remote` outlives its token. From any thread.
  Subscription ServeRemote(PartCache& remote);
  Subscription ServeHttp(AgentDesk::HttpHandler handler);
  // Tells client agents now, instead of within a second, how this server stands. From any thread.
  void PulseSoon();
  // Before a planned stop, or with `leaves` before the server leaves its cluster. If a quorum
  // remains, it transfers the leadership and sends other agents elsewhere. Takes less than 3 s.
  void HandOver(bool leaves);
  // HandOver, and then Membership::Leave.
  absl::Status Leave(absl::Duration timeout);

  // Empty if it has none yet. From any thread.
  std::string cluster_id() const { return transport_->cluster_id(); }
  // When the cluster was founded, recovered or restored, or this server was told to join others, in
  // Unix milliseconds; 0: not known. Both from any thread.
  int64_t confirmed_at() const { return std::max(restored_at_.load(), joined_at_.load()); }
  void OnJoinCommand() { joined_at_ = absl::ToUnixMillis(clock_.Now()); }
  std::shared_ptr<const Contacts> contacts() const { return contacts_.contacts(); }
  Membership& membership() { return *membership_; }
  // Tells what becomes of a member of the datacenter's pool. From any thread.
  void OnMember(const gossip::MemberEvent& event) { claims_.OnMember(event, clock_.Monotonic()); }
  void ExpectPool() { claims_.ExpectPool(); }
  // While it leads: whether it is in the pool that the other servers are in, and so can tell who is
  // alive. From any thread.
  bool sees_pool() const { return sees_pool_.load(std::memory_order_relaxed); }

 private:
  ServerCatalog(ServerCatalogOptions options, const Clock& clock, std::in_place_t);
  absl::Status StartNode();
  void StopNode();

  // RaftNodeHost; on the raft thread.
  bool SendTo(uint64_t to, peer::v1::Message message) override {
    return transport_->Send(to, std::move(message));
  }
  bool Reaches(uint64_t to) override { return transport_->Reaches(to); }
  void SendSnapshotTo(uint64_t to, peer::v1::InstallSnapshot info,
                      std::shared_ptr<const Blob> image) override {
    transport_->SendSnapshot(to, std::move(info), image);
  }
  void RunElsewhere(std::function<void()> work, std::function<void()> done) override {
    transport_->RunElsewhere(std::move(work), std::move(done));
  }
  void OnPublished(const registry::Changes& changes) override;
  void OnKeysPublished(const kv::Changes& changes) override { keys_->OnPublished(changes); }
  void OnClusterId(const std::string& cluster_id) override;
  absl::Status CheckIsKept(const catalog::v1::Command& command) override;
  kv::Records::Sees VisibilityOf(const acl::v1::Author& author) override;
  void OnApplied(uint64_t index, Octets entry) override;
  void OnRestored(uint64_t index) override;
  void OnEarlierEntries(const EarlierEntries& earlier) override;
  std::string NewClusterId() override { return NewTimedId(clock_.Now()); }
  void OnDiverged(uint64_t index) override { storage_.OnDiverged(index); }
  void OnContacts(const peer::v1::ContactReport& report) override {
    contacts_.OnReport(report, MonotonicTime::Now());
  }
  [[noreturn]] void OnFatal(const std::string& why) override;

  absl::Status MakeNode(const StoredServer& stored);
  std::unique_ptr<Membership> MakeMembership();
  std::unique_ptr<AgentDesk> MakeDesk();
  void OnEngineStarted(bool is_complete);
  ConsensusStatus MakeStatus() const { return MakeServerStatus(*node_, *membership_); }

  // Gives the node what is queued, but for what its author may not do.
  void Drain();
  void Settle();
  // RaftNode::Read from any thread. False if the loop has ended.
  bool Read(ReadMode mode, StatusDone done);
  void Tick();
  // Finds out whether what it has is as new as the leader had it since the start.
  void CatchUp();
  void OnFresh();
  void OnBehind();
  void CheckStillFresh();
  // For how long the cluster may have had changes that this server lacks, or could take none.
  absl::Duration Lag() const { return MonotonicTime::Now() - node_->lag().current_at(); }
  // Whether a leader is known, and changes arrive from it.
  bool IsLed() const;
  // When it last had all changes, also before the start.
  MonotonicTime CurrentAt() const;
  // Makes changes of this server's own node visible here while there is no leader to commit them.
  void ApplyOwnChanges();
  // Tells followers of the catalog how this server stands, about once a second.
  void Pulse();
  void ReportContacts();
  void UpdateInheritedAcls();

  const ServerCatalogOptions options_;
  StateLimitWatch state_limit_watch_{options_.state_bytes_max};
  const Clock& clock_;
  std::atomic<bool> has_leader_{false}, is_leader_{false};
  std::atomic<bool> sees_pool_{true};
  AtomicTime lease_end_;
  std::atomic<int64_t> restored_at_{0}, joined_at_{0};
  std::atomic<bool> is_blocked_{false};  // It cannot store, or the leader cannot commit.
  AtomicTime current_at_{MonotonicTime::Now()};

  // Of the raft thread.
  FreshnessTracker freshness_{"agent.server", options_.max_stale};
  LastContact last_contact_;
  bool is_settling_ = false;
  bool is_candidate_ = false;
  uint64_t last_leader_ = 0;
  bool catching_up_ = false;
  bool are_parts_stale_ = false;  // As `desk_` was told.
  OwnChanges own_changes_{options_.node_id};
  Signal<> on_caught_up_;
  NodeClaims claims_;
  NodeContacts contacts_;
  bool is_joining_ = false;  // It has had no Raft configuration, and is no member yet.
  bool learns_acls_ = !options_.has_stored_acls;  // Until it has a leader.
  std::string replicating_server_;                // As DescribeReplicatingServer.
  ServerStorage storage_{options_, clock_,
                         [this](bool is_complete) { OnEngineStarted(is_complete); }};
  std::unique_ptr<RaftNode> node_;
  std::unique_ptr<RaftTransport> transport_;
  const Published<registry::Snapshot>* published_ = nullptr;
  Signal<const registry::Changes&> published_changes_;
  UvHandle<uv_prepare_t> prepare_;
  UvHandle<uv_check_t> check_;
  std::unique_ptr<LoopTimer> ticker_;
  std::unique_ptr<Membership> membership_;
  std::unique_ptr<ServerAdmin> admin_;
  std::unique_ptr<KeyAccess> keys_;
  std::unique_ptr<AgentDesk> desk_;  // Null where no other agent is served.
  MonotonicTime next_pulse_;
  std::unique_ptr<Loop> loop_;
  ProposalQueue proposals_;
  std::unique_ptr<PeerService> service_;  // Of the thread that starts and stops.
  Subscription feeding_dns_;
  bool stopped_ = false;
};

}  // namespace pharos::cluster
