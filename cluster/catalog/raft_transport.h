// Carries a RaftNode's messages and snapshots between the raft thread and the other servers. It
// admits only servers of this cluster, and verifies each snapshot at both ends.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/function_ref.h"
#include "base/mutex.h"
#include "base/threads/loop.h"
#include "base/threads/work_queue.h"
#include "cluster/catalog/catalog_access.h"
#include "cluster/catalog/server_options.h"
#include "cluster/peer/peer_client.h"
#include "cluster/peer/peer_service.h"
#include "cluster/raft/raft_node.h"

namespace pharos::cluster {

class RaftTransport : public PeerEvents {
 public:
  // All are called on the raft thread, or during a visit to its loop.
  struct Events {
    // A member of this cluster has called, and this server belongs to none yet.
    std::function<absl::Status(const std::string& cluster_id)> adopt_cluster;
    std::function<peer::v1::IntroduceResponse(const peer::v1::IntroduceRequest&)> introduce;
    std::function<void()> visited;  // The node has received messages during a visit.
  };

  RaftTransport(const ServerCatalogOptions& options, Loop& loop, RaftNode& node,
                ConsensusCounters& counters, Events events)
      : options_(options),
        loop_(loop),
        node_(node),
        counters_(counters),
        events_(std::move(events)),
        id_(node.self().raft_id()) {}

  // Without this call, nothing is sent. On the raft thread, as are the following.
  absl::Status Connect();
  PeerClient* client() const { return client_.get(); }
  void SetClusterId(const std::string& cluster_id);
  // From any thread.
  std::string cluster_id() {
    const MutexLock lock(mutex_);
    return cluster_id_;
  }
  // After the node was reset.
  void OnNewSelf();
  // Where snapshots that arrive are put; empty: in memory.
  void SetSnapshotDirectory(const std::string& directory);
  // As in RaftNodeHost.
  bool Send(uint64_t to, peer::v1::Message message);
  bool Reaches(uint64_t to);
  // What the short `work` sends to one server shares a packet, and the wake-ups of its receiver.
  void SendTogether(absl::FunctionRef<void()> work);
  void SendSnapshot(uint64_t to, peer::v1::InstallSnapshot info,
                    const std::shared_ptr<const Blob>& image);
  void RunElsewhere(std::function<void()> work, std::function<void()> done);

  // From another thread, after the node was closed and while its loop still runs.
  void Stop();

 private:
  // PeerEvents; on gRPC's threads.
  absl::Status OnPeer(const peer::v1::Server& from, uint64_t to,
                      const std::string& cluster_id) override;
  bool HasId(uint64_t id) const override { return id == id_.load(std::memory_order_relaxed); }
  void OnMessages(uint64_t from, peer::v1::Envelope envelope) override;
  absl::StatusOr<std::shared_ptr<Blob>> MakeSnapshotBlob(uint64_t bytes) override;
  void OnSnapshot(uint64_t from, peer::v1::InstallSnapshot info, std::shared_ptr<Blob> image,
                  std::function<void(absl::Status)> done) override;
  void OnIntroduce(peer::v1::IntroduceRequest request,
                   std::function<void(peer::v1::IntroduceResponse)> done) override;

  // Empty if nothing can be sent there.
  std::string AddressOf(uint64_t id) const;
  // False if the envelope has to wait for the raft thread.
  bool ReceiveAtOnce(uint64_t from, peer::v1::Envelope& envelope);
  void Receive(uint64_t from, peer::v1::Envelope& envelope);
  void ReadInbox();

  const ServerCatalogOptions& options_;
  Loop& loop_;
  RaftNode& node_;
  ConsensusCounters& counters_;
  const Events events_;
  std::atomic<uint64_t> id_;
  Mutex mutex_;
  std::string snapshot_directory_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::pair<uint64_t, peer::v1::Envelope>> inbox_
      ABSL_GUARDED_BY(mutex_);  // With the sender.
  size_t inbox_bytes_ ABSL_GUARDED_BY(mutex_) = 0;
  std::string cluster_id_ ABSL_GUARDED_BY(mutex_);
  std::unique_ptr<PeerClient> client_;
  WorkQueue worker_;
};

}  // namespace pharos::cluster
