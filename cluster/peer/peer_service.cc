#include "cluster/peer/peer_service.h"

#include <grpcpp/grpcpp.h>

#include <algorithm>
#include <atomic>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/log.h"
#include "base/machine/descriptors.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "cluster/peer/peer_gate.h"
#include "cluster/peer/peer_grpc.h"
#include "cluster/peer/relay_link.h"
#include "net/grpc/arriving_messages.h"
#include "net/grpc/grpc_ports.h"
#include "net/grpc/grpc_status.h"
#include "net/grpc/plain_credentials.h"

namespace pharos::cluster {
namespace {

constexpr int kStopMs = 500;
constexpr int kPingMinMs = 500;
constexpr int kKeepaliveMs = 10'000;

// Reads the stream of one server until it ends.
class PipeReader : public grpc::ServerReadReactor<peer::v1::Envelope> {
 public:
  PipeReader(PeerEvents& events, grpc_call* call)
      : events_(events), exemption_(call, std::nullopt) {
    StartRead(&envelope_);
  }

  void OnReadDone(bool ok) override {
    if (!ok) return Finish(grpc::Status::OK);
    if (from_ == 0) {
      if (const absl::Status known =
              events_.OnPeer(envelope_.from(), envelope_.to(), envelope_.cluster_id());
          !known.ok()) {
        return Finish(net::ToGrpc(known));
      }
      from_ = envelope_.from().raft_id();
      to_ = envelope_.to();
    }
    if (!events_.HasId(to_)) {
      return Finish(net::ToGrpc(absl::FailedPreconditionError("this server has a new Raft ID")));
    }
    events_.OnMessages(from_, std::move(envelope_));
    envelope_.Clear();
    StartRead(&envelope_);
  }
  void OnDone() override { delete this; }

 private:
  PeerEvents& events_;
  const net::CallArrivalLimits exemption_;  // Raft goes on when clients have filled the memory.
  uint64_t from_ = 0, to_ = 0;
  peer::v1::Envelope envelope_;
};

// The sizes of the snapshots that are arriving.
struct IncomingSnapshots {
  const uint64_t bytes_max;
  std::atomic<uint64_t> bytes{0};
};

// Puts the chunks of a snapshot together.
class SnapshotReader : public grpc::ServerReadReactor<peer::v1::SnapshotChunk> {
 public:
  SnapshotReader(PeerEvents& events, IncomingSnapshots& incoming, grpc_call* call)
      : events_(events), incoming_(incoming), exemption_(call, std::nullopt) {
    StartRead(&chunk_);
  }
  ~SnapshotReader() override { incoming_.bytes -= counted_bytes_; }

  void OnReadDone(bool ok) override {
    if (!ok) return End();
    if (from_ == 0) {
      if (const absl::Status begun = Begin(); !begun.ok()) return Finish(net::ToGrpc(begun));
    }
    const std::string& data = chunk_.data();
    if (data.size() > info_.octets() - image_->size()) {
      return Finish(net::ToGrpc(
          absl::InvalidArgumentError("received more data than the declared snapshot size")));
    }
    if (const absl::Status stored = image_->Append(data); !stored.ok())
      return Finish(net::ToGrpc(stored));
    chunk_.Clear();
    StartRead(&chunk_);
  }
  void OnDone() override { delete this; }

 private:
  absl::Status Begin() {
    RETURN_IF_ERROR(events_.OnPeer(chunk_.from(), chunk_.to(), chunk_.cluster_id()));
    const uint64_t bytes = chunk_.snapshot().octets();
    counted_bytes_ = std::min(bytes, incoming_.bytes_max + 1);
    const uint64_t total = incoming_.bytes += counted_bytes_;
    if (total > incoming_.bytes_max) {
      return absl::ResourceExhaustedError(absl::StrFormat(
          "a snapshot of %d bytes exceeds this server's raft_incoming_snapshot_bytes (%d)", bytes,
          incoming_.bytes_max));
    }
    ASSIGN_OR_RETURN(image_, events_.MakeSnapshotBlob(bytes));
    from_ = chunk_.from().raft_id();
    info_ = std::move(*chunk_.mutable_snapshot());
    return absl::OkStatus();
  }
  void End() {
    if (from_ == 0 || image_->size() != info_.octets()) {
      return Finish(net::ToGrpc(absl::DataLossError("the snapshot is truncated")));
    }
    events_.OnSnapshot(from_, std::move(info_), std::move(image_),
                       [this](const absl::Status& status) { Finish(net::ToGrpc(status)); });
  }

  PeerEvents& events_;
  IncomingSnapshots& incoming_;
  const net::CallArrivalLimits exemption_;
  uint64_t counted_bytes_ = 0;
  uint64_t from_ = 0;
  peer::v1::SnapshotChunk chunk_;
  peer::v1::InstallSnapshot info_;
  std::shared_ptr<Blob> image_;
};

class Service : public peer::v1::Peers::CallbackService {
 public:
  Service(PeerEvents& events, const PeerService::Options& options)
      : events_(events), incoming_{options.incoming_snapshot_bytes} {}

  grpc::ServerReadReactor<peer::v1::Envelope>* Pipe(grpc::CallbackServerContext* context,
                                                    peer::v1::PipeEnd*) override {
    return new PipeReader(events_, context->c_call());
  }
  grpc::ServerReadReactor<peer::v1::SnapshotChunk>* Snapshot(grpc::CallbackServerContext* context,
                                                             peer::v1::SnapshotTaken*) override {
    return new SnapshotReader(events_, incoming_, context->c_call());
  }
  grpc::ServerUnaryReactor* Introduce(grpc::CallbackServerContext* context,
                                      const peer::v1::IntroduceRequest* request,
                                      peer::v1::IntroduceResponse* response) override {
    grpc::ServerUnaryReactor* const reactor = context->DefaultReactor();
    events_.OnIntroduce(*request, [reactor, response](peer::v1::IntroduceResponse answer) {
      *response = std::move(answer);
      reactor->Finish(grpc::Status::OK);
    });
    return reactor;
  }

 private:
  PeerEvents& events_;
  IncomingSnapshots incoming_;
};

class GrpcPeerService : public PeerService {
 public:
  GrpcPeerService(const Options& options, PeerEvents& events,
                  std::vector<std::unique_ptr<grpc::Service>> others)
      : service_(events, options), others_(std::move(others)) {}
  ~GrpcPeerService() override {
    ports_.reset();
    if (server_ == nullptr) return;
    server_->Shutdown(std::chrono::system_clock::now() + std::chrono::milliseconds(kStopMs));
    server_->Wait();
  }

  absl::Status Listen(const Options& options) {
    const PeerTls& tls = options.tls;
    absl::StatusOr<std::shared_ptr<grpc::ServerCredentials>> credentials =
        PeerServerCredentials(tls);
    // With a certificate that nobody has to show yet, both ways of speaking are taken.
    auto plain =
        tls.listens_by_tls() && !tls.verify_incoming ? net::PlainServerCredentials() : nullptr;
    if (!credentials.ok() && !tls.connects_by_tls()) {
      // The files are for other ports; those say what is wrong with them.
      PHAROS_LOG(kWarn, "agent.server", "Cannot set up TLS between servers: %s",
                 std::string(credentials.status().message()));
      credentials = PeerServerCredentials({});
      plain = nullptr;
    }
    RETURN_IF_ERROR(credentials.status());
    const auto gate = MakePeerGate(tls, options.closed);
    (*credentials)->SetAuthMetadataProcessor(gate);
    if (plain != nullptr) plain->SetAuthMetadataProcessor(gate);
    grpc::ServerBuilder builder;
    absl::StatusOr<Socket> bound = OpenListeningSocket(Transport::kTcp, options.address, false);
    if (!bound.ok()) {
      return absl::UnavailableError(
          absl::StrFormat("%s, for other servers (ports.server)", bound.status().message()));
    }
    port_ = BoundAddress(*bound).port;
    ports_ = std::make_unique<net::GrpcPorts>(
        options.loop, net::GrpcPorts::Options{
                          // Client agents come here, too, and are what the others are open for.
                          .connections_max = static_cast<size_t>(DescriptorLimit() / 2),
                          .silence_max = absl::Milliseconds(kKeepaliveMs),
                          .admits = options.admits,
                          .connections_per_client_max = options.connections_per_client_max,
                          .waiting = options.waiting,
                          .is_other = BeginsRelayLink,
                          .take_other = options.take_relay_link,
                          .first_byte_timeout = options.handshake_timeout > absl::ZeroDuration()
                                                    ? options.handshake_timeout
                                                    : absl::InfiniteDuration(),
                          .has_exempt_calls = true});
    RETURN_IF_ERROR(ports_->Add(*std::move(bound), *credentials, builder, plain));
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, kPingMinMs);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
    builder.SetMaxReceiveMessageSize(-1);
    if (options.handshake_timeout > absl::ZeroDuration()) {
      builder.AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS,
                                 static_cast<int>(absl::ToInt64Milliseconds(
                                     std::min(options.handshake_timeout, absl::Hours(1)))));
    }
    // A follower whose connection is dead takes no place for long.
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, kKeepaliveMs);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, kKeepaliveMs);
    builder.RegisterService(&service_);
    for (const auto& other : others_) builder.RegisterService(other.get());
    server_ = builder.BuildAndStart();
    if (server_ == nullptr) {
      return absl::UnavailableError("cannot start the gRPC server for other servers");
    }
    ports_->Start();
    return absl::OkStatus();
  }

  int port() const override { return port_; }

 private:
  Service service_;
  std::vector<std::unique_ptr<grpc::Service>> others_;
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<net::GrpcPorts> ports_;
  int port_ = 0;
};

}  // namespace

absl::StatusOr<std::unique_ptr<PeerService>> PeerService::Start(
    const Options& options, PeerEvents& events,
    std::vector<std::unique_ptr<grpc::Service>> others) {
  auto service = std::make_unique<GrpcPeerService>(options, events, std::move(others));
  RETURN_IF_ERROR(service->Listen(options));
  return service;
}

}  // namespace pharos::cluster
