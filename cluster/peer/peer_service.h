// What other servers say to this one (proto/peer.proto), on gRPC's threads.
#pragma once

#include <grpcpp/impl/service_type.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "base/storage/blob.h"
#include "base/threads/loop.h"
#include "cluster/peer/byte_limits.h"
#include "cluster/peer/peer_tls.h"
#include "proto/peer.pb.h"

namespace pharos::cluster {

// Who is told; all calls are on gRPC's threads, and return soon.
class PeerEvents {
 public:
  virtual ~PeerEvents() = default;
  // May this server be listened to? Says why not.
  virtual absl::Status OnPeer(const peer::v1::Server& from, uint64_t to,
                              const std::string& cluster_id) = 0;
  // Whether this server still has the Raft ID with which OnPeer accepted a stream.
  virtual bool HasId(uint64_t /*id*/) const { return true; }
  virtual void OnMessages(uint64_t from, peer::v1::Envelope envelope) = 0;
  // An empty place for a snapshot of that size.
  virtual absl::StatusOr<std::shared_ptr<Blob>> MakeSnapshotBlob(uint64_t /*bytes*/) {
    return std::make_shared<Blob>();
  }
  // `done` is called once the snapshot was handed over, or was not.
  virtual void OnSnapshot(uint64_t from, peer::v1::InstallSnapshot info,
                          std::shared_ptr<Blob> image, std::function<void(absl::Status)> done) = 0;
  virtual void OnIntroduce(peer::v1::IntroduceRequest request,
                           std::function<void(peer::v1::IntroduceResponse)> done) = 0;
};

class PeerService {
 public:
  struct Options {
    Loop& loop;             // Accepts the connections.
    SocketAddress address;  // With port 0: any free one.
    PeerTls tls{};
    std::string closed{};  // Not empty: why every call is refused.
    std::function<bool(const IpAddress&)> admits = nullptr;  // As GrpcPorts has it.
    uint64_t incoming_snapshot_bytes = kDefaultIncomingSnapshotBytes;
    size_t connections_per_client_max = 0;     // 0: no limit.
    absl::Duration handshake_timeout{};        // Zero: gRPC's two minutes.
    std::atomic<uint64_t>* waiting = nullptr;  // As GrpcPorts has it.
    // Gets the connections that begin a RelayLink, on `loop`.
    std::function<void(Socket)> take_relay_link = nullptr;
  };

  // `events` is borrowed; `others` are served at the same port.
  static absl::StatusOr<std::unique_ptr<PeerService>> Start(
      const Options& options, PeerEvents& events,
      std::vector<std::unique_ptr<grpc::Service>> others);
  // Ends all calls.
  virtual ~PeerService() = default;
  virtual int port() const = 0;
};

}  // namespace pharos::cluster
