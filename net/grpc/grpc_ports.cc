#include "net/grpc/grpc_ports.h"

#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_builder.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>
#include <unistd.h>
#include <uv.h>

#include <algorithm>
#include <cerrno>
#include <system_error>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/sockets/acceptor.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "net/grpc/arriving_messages.h"
#include "net/grpc/first_octet.h"
#include "net/grpc/handshake_queue.h"

namespace pharos::net {
namespace {

constexpr uint8_t kTlsHandshake = 22;  // RFC 8446 section 5.1; HTTP/2 begins with `PRI`.
constexpr int kBacklog = 4096;
// A connection keeps its read buffer, which would grow to 4 MiB.
constexpr int kReadBufferBytesMax = 64 << 10;
constexpr absl::Duration kHandshakePoll = absl::Milliseconds(1);
// A client is asked by TCP's own keepalive (RFC 9293 section 3.8.4) after so many seconds without a
// word. Kernels answer for programs that are busy, and a machine that has started again says at
// once that it knows nothing of the connection.
constexpr int kIdleSeconds = 5;

// What fails leaves it to gRPC's pings, which take longer.
void SetTcpOptions(int fd, absl::Duration silence_max) {
  const auto set = [fd](int level, int option, int value) {
    setsockopt(fd, level, option, &value, sizeof value);
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(IPPROTO_TCP, TCP_USER_TIMEOUT, static_cast<int>(absl::ToInt64Milliseconds(silence_max)));
  set(IPPROTO_TCP, TCP_KEEPIDLE, kIdleSeconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, kIdleSeconds);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
}

}  // namespace

using GrpcAcceptor = grpc::experimental::ExternalConnectionAcceptor;

struct GrpcPorts::Port {
  std::string name;
  Socket socket;  // Until Start.
  std::shared_ptr<grpc::ServerCredentials> credentials;
  std::unique_ptr<GrpcAcceptor> acceptor;
  std::unique_ptr<GrpcAcceptor> plain;  // For who begins without TLS; null: there is one way.
  std::optional<Acceptor> listening;
};

GrpcPorts::GrpcPorts(Loop& loop, Options options)
    : options_(std::move(options)), connections_(OpenConnections::Create()), loop_(loop) {
  ReportFault(FaultKind::kGrpcLimits, connections_.status());
}

GrpcPorts::~GrpcPorts() {
  loop_.PostAndWait([this] {
    first_octet_.reset();
    handshake_timer_.reset();
    handshakes_.reset();
    for (const auto& port : ports_) port->listening.reset();
  });
}

absl::Status GrpcPorts::Add(Socket bound,
                            const std::shared_ptr<grpc::ServerCredentials>& credentials,
                            grpc::ServerBuilder& builder,
                            const std::shared_ptr<grpc::ServerCredentials>& plain) {
  const std::string name = BoundAddress(bound).ToString();
  RETURN_IF_ERROR(StartListening(bound, name, kBacklog));
  Port& port = *ports_.emplace_back(std::make_unique<Port>());
  port.name = name;
  port.socket = std::move(bound);
  const auto accept = [&builder](const std::shared_ptr<grpc::ServerCredentials>& by) {
    return builder.experimental().AddExternalConnectionAcceptor(
        grpc::ServerBuilder::experimental_type::ExternalConnectionType::FROM_FD, by);
  };
  builder.AddChannelArgument(GRPC_ARG_TCP_MAX_READ_CHUNK_SIZE, kReadBufferBytesMax);
  port.credentials = credentials;
  port.acceptor = accept(credentials);
  if (plain != nullptr) port.plain = accept(plain);
  return absl::OkStatus();
}

void GrpcPorts::Start() {
  loop_.PostAndWait([this] {
    first_octet_ = std::make_unique<FirstOctet>(
        loop_.uv(), std::min(options_.first_byte_timeout, FirstOctet::kPatience));
    handshake_timer_ = std::make_unique<LoopTimer>(loop_.uv());
    handshakes_ = std::make_unique<HandshakeQueue>();
    for (const auto& port : ports_) {
      port->listening.emplace(loop_.uv(), std::move(port->socket), port->name, kBacklog,
                              std::bind_front(&GrpcPorts::Accept, this, std::cref(*port)));
    }
  });
}

void GrpcPorts::Accept(const Port& port, Socket client, const sockaddr_storage& peer) {
  const IpAddress address = SocketAddress::FromSockaddr(peer).ip;
  if (options_.admits && !options_.admits(address)) {
    ++refused_;
    PHAROS_LOG(kWarn, "grpc",
               "Refused a connection from %s: no member of the gossip pool has this address. Set "
               "verify_incoming to authenticate by certificate instead",
               address.ToString());
    return;
  }
  if (!Admit(client, address)) {
    ++refused_;
    return;
  }
  ++accepted_;
  SetTcpOptions(client.fd(), options_.silence_max);
  LimitArrivals(client.fd(), {.client = address.ToString(),
                              .message_bytes_max = options_.message_bytes_max,
                              .has_exempt_calls = options_.has_exempt_calls});
  if (port.plain == nullptr && !options_.take_other) {
    HandOn(port, std::move(client), std::nullopt);
  } else {
    first_octet_->Await(std::move(client), [this, &port](Socket spoken, uint8_t first) {
      HandOn(port, std::move(spoken), first);
    });
  }
}

void GrpcPorts::HandOn(const Port& port, Socket client, std::optional<uint8_t> first) {
  handshakes_->Add(std::move(client), [this, &port, first](Socket started) {
    if (options_.take_other && options_.is_other(*first))
      return options_.take_other(std::move(started));
    const bool tls = port.plain == nullptr || first == kTlsHandshake;
    GrpcAcceptor::NewConnectionParameters taken;
    taken.listener_fd = port.listening->fd();
    taken.fd = started.Release();
    (tls ? port.acceptor : port.plain)->HandleNewConnection(&taken);
  });
  // After all that the kernel has accepted, so that the newest is known.
  if (handshakes_->waiting() == 1) {
    handshake_timer_->Once(absl::ZeroDuration(), [this] { StartHandshakes(); });
  }
}

void GrpcPorts::StartHandshakes() {
  handshakes_->Advance(NowMs());
  if (options_.waiting != nullptr) *options_.waiting = handshakes_->waiting();
  if (handshakes_->waiting() == 0) return;
  handshake_timer_->Once(kHandshakePoll, [this] { StartHandshakes(); });
}

bool GrpcPorts::Admit(const Socket& client, const IpAddress& address) {
  const MutexLock lock(mutex_);
  if (!connections_.ok()) return true;
  OpenConnections& open = *connections_;
  const size_t per_client_max = options_.connections_per_client_max;
  const auto is_full = [&] { return open.count() >= options_.connections_max; };
  const auto has_too_many = [&] {
    return per_client_max > 0 && open.count(address) >= per_client_max;
  };
  const uint64_t turn_ms = uv_now(loop_.uv());
  if ((is_full() || has_too_many()) && std::exchange(recounted_ms_, turn_ms) != turn_ms)
    open.RemoveClosed();
  if (is_full()) {
    PHAROS_LOG(kWarn, "grpc",
               "Refused a gRPC client: %d are connected, and the remaining file descriptors "
               "are reserved for DNS (LimitNOFILE), or the agent has too little memory for more",
               options_.connections_max);
    return false;
  }
  if (has_too_many()) {
    PHAROS_LOG(kWarn, "grpc",
               "Refused a connection from %s: it already has %d connections "
               "(limits.rpc_max_conns_per_client)",
               address.ToString(), per_client_max);
    return false;
  }
  if (open.Add(client, address)) return true;
  PHAROS_LOG(kWarn, "grpc", "Refused a gRPC client: epoll_ctl: %s",
             std::generic_category().message(errno));
  return false;
}

GrpcPorts::Counts GrpcPorts::counts() const {
  Counts counts{.accepted = accepted_, .refused = refused_, .open = std::nullopt};
  const MutexLock lock(mutex_);
  if (connections_.ok()) {
    connections_->RemoveClosed();
    counts.open = connections_->count();
  }
  return counts;
}

}  // namespace pharos::net
