// The catalog as a server has it, and the one way to change it: propose a command, and hear when it
// is committed and visible. Runs this server's RaftNode on a thread of its own, with its disk and
// its messages. In development mode, and in tests, it is a cluster of one server in memory by the
// same code.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "acl/access_control.h"
#include "base/clock.h"
#include "base/loop.h"
#include "base/mutex.h"
#include "cluster/catalog/agent_desk.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/key_access.h"
#include "cluster/catalog/last_contact.h"
#include "cluster/catalog/own_changes.h"
#include "cluster/catalog/proposal_queue.h"
#include "cluster/catalog/server_admin.h"
#include "cluster/catalog/state_limit_watch.h"
#include "cluster/members/membership.h"
#include "cluster/members/node_claims.h"
#include "cluster/peer/peer_client.h"
#include "cluster/peer/peer_service.h"
#include "cluster/raft/data_directory.h"
#include "cluster/raft/raft_node.h"
#include "cluster/raft/state_machine.h"
#include "proto/catalog.pb.h"
#include "registry/freshness.h"

namespace pharos::cluster {

class PartCache;

struct ServerCatalogOptions {
  std::string datacenter;
  std::string data_dir;  // Empty: everything is in memory.
  std::string node_name;
  std::string node_id;
  std::string address;            // Where other servers find this one: IP:PORT.
  std::string listen;             // Where it listens for them, IP:PORT; empty: nowhere.
  std::vector<std::string> join;  // Where it looks for them, HOST:PORT.
  PeerTls tls;
  // Who may connect to it, by the address; null: everybody. Any thread.
  std::function<bool(const IpAddress&)> admits = nullptr;
  size_t connections_per_client_max = 0;  // As PeerService has them.
  absl::Duration handshake_timeout;
  // For `tls.issues`: the key of `tls.issuer`, and how long a certificate is valid.
  std::string issuer_key;
  absl::Duration issued_lifetime;
  std::string version;
  // It takes no others in: it listens for agents of other datacenters alone, if it can.
  bool alone = false;
  bool bootstrap = true;                   // A server without state begins a cluster of its own.
  int bootstrap_expect = 0;                // So many servers begin one together.
  absl::Duration hold = absl::Seconds(7);  // That proposals and reads wait for a leader.
  // DNS does not answer from a catalog that no leader has confirmed for longer.
  absl::Duration max_stale = absl::InfiniteDuration();
  uint32_t election_timeout_ms = 500;
  uint32_t heartbeat_ms = 100;
  uint32_t snapshot_entries = 16384;
  uint32_t trailing_entries = 8192;
  uint64_t snapshot_bytes = RaftEngineOptions().snapshot_bytes;
  uint64_t trailing_bytes = RaftEngineOptions().trailing_bytes;
  uint64_t inflight_bytes = RaftEngineOptions().inflight_bytes;
  uint64_t queue_bytes = kDefaultQueueBytes;
  uint64_t incoming_snapshot_bytes = kDefaultIncomingSnapshotBytes;
  uint64_t state_bytes_max = 0;  // 0: derived from the memory.
  AutopilotOptions autopilot;
  // Who may change what. Borrowed; null: everybody everything.
  const acl::AccessControl* access = nullptr;
};

class ServerCatalog : public CatalogAccess, private RaftNodeHost, private PeerEvents {
 public:
  // A cluster of one in memory. Starts the thread `raft`. `clock` is borrowed.
  ServerCatalog(std::string datacenter, const Clock& clock);
  // What `options` say. An error leaves nothing running.
  static absl::StatusOr<std::unique_ptr<ServerCatalog>> Start(ServerCatalogOptions options,
                                                              const Clock& clock);
  // Proposals that have no outcome yet are answered with Unavailable or Unknown. With a disk, a
  // snapshot is written first (for at most 10 s), so that the next start has the whole catalog even
  // before there is a leader.
  void Stop();
  ~ServerCatalog() override { Stop(); }

  // CatalogAccess.
  using CatalogAccess::Propose;
  void Propose(catalog::v1::Command command, Author author, Done done) override;
  bool IsReadable(ReadMode mode) const override;
  void WhenReadable(ReadMode mode, StatusDone done) override;
  Subscription Subscribe(Observer observer) override {
    return published_changes_.Add(std::move(observer));
  }
  Subscription OnCaughtUp(std::function<void()> listener) override {
    return on_caught_up_.Add(std::move(listener));
  }
  // Until the leader, or its log, was heard since the start, what is published is old, or nothing.
  const registry::SharedFreshness& freshness() const { return freshness_; }
  Knowledge knowledge() const override;
  const Published<registry::Snapshot>& published() const override { return *published_; }
  bool has_leader() const override { return has_leader_.load(std::memory_order_relaxed); }
  bool is_leader() const override { return is_leader_.load(std::memory_order_relaxed); }
  absl::Duration last_contact() const override;
  void WithStatus(View view, std::function<void(ConsensusStatus)> done) override;
  ConsensusStatus status() override;
  std::optional<UnfitServer> unfit() const override;
  ServerAdmin* admin() override { return admin_.get(); }
  KeyAccess* keys() const override { return keys_.get(); }
  const CatalogStreamCounters* stream_counters() const override {
    return desk_ == nullptr ? nullptr : &desk_->counters();
  }

  // Answers what other agents ask of other datacenters, and by HTTP, while the token lives; without
  // one it is refused. `remote` outlives its token. From any thread.
  Subscription ServeRemote(PartCache& remote);
  Subscription ServeHttp(AgentDesk::HttpHandler handler);

  Membership& membership() { return *membership_; }
  // Tells what becomes of a member of the datacenter's pool. From any thread.
  void OnMember(const gossip::MemberEvent& event) { claims_.OnMember(event, clock_.Monotonic()); }
  // While it leads: whether it is in the pool that the other servers are in, and so can tell who is
  // alive. From any thread.
  bool sees_pool() const { return sees_pool_.load(std::memory_order_relaxed); }

 private:
  ServerCatalog(ServerCatalogOptions options, const Clock& clock,
                std::unique_ptr<DataDirectory> directory);
  absl::Status StartNode();
  void StopNode();

  // RaftNodeHost; on the raft thread.
  bool SendTo(uint64_t to, peer::v1::Message message) override;
  bool Reaches(uint64_t to) override;
  void SendSnapshotTo(uint64_t to, peer::v1::InstallSnapshot info,
                      std::shared_ptr<const Blob> image) override;
  void RunElsewhere(std::function<void()> work, std::function<void()> done) override;
  void OnPublished(const registry::Changes& changes) override;
  void OnKeysPublished(const kv::Changes& changes) override { keys_->OnPublished(changes); }
  void OnClusterId(const std::string& cluster_id) override;
  void OnApplied(uint64_t index, Octets entry) override;
  void OnRestored(uint64_t index) override;
  void OnEarlierEntries(const EarlierEntries& earlier) override;
  std::string NewClusterId() override;
  void OnDiverged(uint64_t index) override;
  void OnDiskFailure(const absl::Status& status) override;
  [[noreturn]] void OnFatal(const std::string& why) override;

  // PeerEvents; on gRPC's threads.
  absl::Status OnPeer(const peer::v1::Server& from, uint64_t to,
                      const std::string& cluster_id) override;
  void OnMessages(uint64_t from, peer::v1::Envelope envelope) override;
  void OnSnapshot(uint64_t from, peer::v1::InstallSnapshot info, std::shared_ptr<Blob> image,
                  std::function<void(absl::Status)> done) override;
  void OnIntroduce(peer::v1::IntroduceRequest request,
                   std::function<void(peer::v1::IntroduceResponse)> done) override;

  absl::Status MakeNode();
  absl::Status MakeClient();
  std::unique_ptr<Membership> MakeMembership();
  std::unique_ptr<AgentDesk> MakeDesk();
  std::unique_ptr<grpc::Service> MakeIssuer();
  // Starts it, once it is known how: alone, with others, or with what the disk has.
  absl::Status StartEngine(bool bootstrap);
  void ReadInbox();
  absl::Status AdoptCluster(const std::string& cluster_id);
  ConsensusStatus MakeStatus() const;

  // Gives the node what is queued, but for what its author may not do.
  void Drain();
  void Settle();
  // Finds out whether what it has is as new as the leader had it since the start.
  void CatchUp();
  void OnFresh();
  // Whether a leader is known and was heard from recently.
  bool IsLed() const;
  registry::Freshness FreshnessWhileBehind() const;
  // Notes what the disk had at the start, and how old that is.
  void InspectStoredCatalog();
  // Notices when no leader confirms the catalog any more, and records the last time that one did.
  void WatchContact();
  // Makes changes of this server's own node visible here while there is no leader to commit them.
  void ApplyOwnChanges();
  void UpdateGauges();
  void UpdateDirectory();
  void ReportHealth(const AutopilotState& state);
  void AskLeaderForHealth();
  // Tells followers of the catalog how this server stands, about once a second.
  void Pulse();

  const ServerCatalogOptions options_;
  StateLimitWatch state_limit_watch_{options_.state_bytes_max};
  const Clock& clock_;
  std::unique_ptr<DataDirectory> directory_;  // Null: in memory.
  mutable Mutex mutex_;
  std::atomic<bool> has_leader_{false}, is_leader_{false};
  std::atomic<bool> sees_pool_{true};
  std::atomic<uint64_t> lease_until_ms_{0};   // UINT64_MAX: for as long as it is so.
  std::atomic<uint64_t> heard_leader_ms_{0};  // Not while it leads.

  struct Received {
    uint64_t from;
    peer::v1::Envelope envelope;
  };
  std::vector<Received> inbox_ ABSL_GUARDED_BY(mutex_);
  size_t inbox_octets_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string cluster_id_ ABSL_GUARDED_BY(mutex_);
  std::optional<UnfitServer> unfit_ ABSL_GUARDED_BY(mutex_);
  uint64_t raft_id_ = 0;  // Set before other threads run.

  // Of the raft thread.
  bool engine_started_ = false;
  uint64_t last_leader_ = 0;
  bool catching_up_ = false;
  std::atomic<bool> caught_up_{false};  // With the leader, at any time since the start.
  bool has_stored_catalog_ = false;     // The disk had a catalog at the start, however old.
  uint64_t started_ms_ = 0;
  LastContact confirmed_{directory_ == nullptr ? "" : directory_->last_contact_path(), clock_};
  uint64_t recorded_ms_ = 0;  // When `confirmed_` was last stored.
  // The stored catalog's age at the start; 0 once a leader is known. Any thread may read it.
  std::atomic<int64_t> stored_age_ms_{0};
  OwnChanges own_changes_{options_.node_id};
  Signal<> on_caught_up_;
  std::atomic<bool> kept_whole_{false};  // The disk had the catalog as it was when this ended.
  registry::SharedFreshness freshness_{registry::Freshness::kAbsent};
  NodeClaims claims_;
  std::unique_ptr<PeerClient> client_;
  std::unique_ptr<RaftDisk> disk_;
  std::unique_ptr<RaftNode> node_;
  const Published<registry::Snapshot>* published_ = nullptr;
  Signal<const registry::Changes&> published_changes_;
  uv_prepare_t prepare_{};
  uv_check_t check_{};
  std::unique_ptr<LoopTimer> ticker_;
  std::unique_ptr<Loop> elsewhere_;  // Started when it is first needed.
  std::unique_ptr<Membership> membership_;
  std::unique_ptr<ServerAdmin> admin_;
  std::unique_ptr<KeyAccess> keys_;
  std::unique_ptr<AgentDesk> desk_;  // Null where no other agent is served.
  uint64_t pulsed_ms_ = 0;
  uint64_t health_asked_ms_ = 0;
  std::unique_ptr<Loop> loop_;
  ProposalQueue proposals_;
  std::unique_ptr<PeerService> service_;  // Of the thread that starts and stops.
  bool stopped_ = false;
};

}  // namespace pharos::cluster
