// What this server says to others: for each a stream of messages, snapshots on connections of their
// own, and introductions. gRPC's threads do the work.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>

#include "absl/base/thread_annotations.h"
#include "absl/status/statusor.h"
#include "base/storage/blob.h"
#include "cluster/peer/byte_limits.h"
#include "cluster/peer/peer_tls.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

struct PeerClientOptions {
  peer::v1::Server self;
  PeerTls tls;
  // Of messages that wait for one server; beyond, they are dropped, as by a network.
  uint64_t queue_bytes = kDefaultQueueBytes;
  // Called on gRPC's threads when what was sent to a server may be lost, and when a connection to
  // it has come to work.
  std::function<void(uint64_t raft_id)> on_lost, on_connected;
};

class PeerClient {
 public:
  static constexpr size_t kSnapshotChunkOctets = size_t{1} << 20;

  static absl::StatusOr<std::unique_ptr<PeerClient>> Make(PeerClientOptions options);
  // Waits until nothing of it runs any more.
  ~PeerClient();

  // All from the raft thread.
  void SetClusterId(const std::string& cluster_id);
  // Ends all streams, as each names its sender only at its beginning.
  void SetSelf(const peer::v1::Server& self);
  // False: the message was dropped, and never leaves. Else it may be lost on the way, which is told
  // by `on_lost`.
  bool Send(uint64_t to, const std::string& address, peer::v1::Message message);
  // Between these two calls, Send only queues.
  void HoldMessages() { is_holding_ = true; }
  void ReleaseMessages();
  // Whether there is a connection that has carried something already. Begins one when there is none
  // and it is time to try again.
  bool Reaches(uint64_t to, const std::string& address);
  // `done` is called on a thread of gRPC's, or at once.
  void SendSnapshot(uint64_t to, const std::string& address, peer::v1::InstallSnapshot info,
                    std::shared_ptr<const Blob> data, std::function<void()> done);
  // Asks whoever is at the address; `done` on a thread of gRPC's.
  void Introduce(const std::string& address, peer::v1::IntroduceRequest request,
                 std::function<void(absl::StatusOr<peer::v1::IntroduceResponse>)> done);
  // Forgets what has no use any more: servers that are not among `members`.
  void KeepOnly(const std::map<uint64_t, std::string>& members);

  struct Counters {
    uint64_t sent = 0, dropped = 0, connections = 0;
  };
  Counters counters() const;

 private:
  class Pipe;
  struct Shared;
  explicit PeerClient(PeerClientOptions options);
  using Pipes = std::map<uint64_t, std::shared_ptr<Pipe>>;
  Pipe& PipeTo(Pipes& pipes, uint64_t to, const std::string& address);

  std::shared_ptr<Shared> shared_;
  bool is_holding_ = false;
  Pipes pipes_;
  Pipes heartbeat_pipes_;  // For messages that overtake.
};

}  // namespace pharos::cluster
