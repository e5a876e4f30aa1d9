#include "cluster/peer/port_probe.h"

#include <grpc/support/log.h>
#include <grpcpp/grpcpp.h>
#include <poll.h>
#include <sys/socket.h>

#include <cerrno>

#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "cluster/peer/peer_channel.h"
#include "cluster/peer/peer_grpc.h"
#include "net/grpc/grpc_status.h"
#include "net/grpc/grpc_tls.h"
#include "net/tls/tls_client.h"

namespace pharos::cluster {
namespace {

constexpr absl::Duration kPortProbeTimeout = absl::Seconds(5);
constexpr int kRefusalWaitMs = 2000;

absl::StatusOr<Socket> ConnectToPort(const SocketAddress& server) {
  sockaddr_storage storage{};
  const socklen_t size = server.ToSockaddr(storage);
  Socket probe(socket(storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
  const timeval limit = absl::ToTimeval(kConnectNear);
  setsockopt(probe.fd(), SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
  if (connect(probe.fd(), reinterpret_cast<const sockaddr*>(&storage), size) == 0) return probe;
  return absl::ErrnoToStatus(errno == EINPROGRESS ? ETIMEDOUT : errno, "cannot connect");
}

absl::StatusOr<bool> Answers(const SocketAddress& server,
                             const std::shared_ptr<grpc::ChannelCredentials>& credentials) {
  // gRPC reports a refused handshake like a server that is down.
  RETURN_IF_ERROR(ConnectToPort(server).status());
  gpr_set_log_function([](gpr_log_func_args*) {});
  // A server that is merely slow runs into the call's deadline, not into that of the connection.
  const auto stub = peer::v1::CatalogServer::NewStub(MakePeerChannel(
      server.ToString(), credentials, "probe", {.connect_timeout = 2 * kPortProbeTimeout}));
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() +
                       absl::ToChronoMilliseconds(kPortProbeTimeout));
  peer::v1::WriteResult result;
  absl::Status status = net::FromGrpc(stub->Write(&context, {}, &result));
  if (status.ok()) return true;
  if (absl::IsUnavailable(status) || absl::IsUnauthenticated(status)) return false;
  return status;
}

}  // namespace

absl::StatusOr<bool> AnswersWithoutCertificate(const SocketAddress& server) {
  ASSIGN_OR_RETURN(const bool in_the_clear, Answers(server, grpc::InsecureChannelCredentials()));
  if (in_the_clear) return true;
  ASSIGN_OR_RETURN(const TlsContext context,
                   MakeTlsContext({}, {.is_server = false, .http2 = true}));
  ASSIGN_OR_RETURN(
      const auto credentials, net::GrpcChannelCredentials([context] {
        return NewClientSsl(context.get(), {.skip_verify = true, .http2 = true}).value_or(nullptr);
      }));
  return Answers(server, credentials);
}

absl::StatusOr<bool> AnswersWith(const SocketAddress& server, const PeerTls& tls) {
  ASSIGN_OR_RETURN(const auto credentials, PeerChannelCredentials(tls));
  return Answers(server, credentials);
}

bool RefusesThisMachine(const SocketAddress& server) {
  const absl::StatusOr<Socket> probe = ConnectToPort(server);
  if (!probe.ok()) return false;
  pollfd waiting{.fd = probe->fd(), .events = POLLIN, .revents = 0};
  char byte = 0;
  return poll(&waiting, 1, kRefusalWaitMs) > 0 && recv(probe->fd(), &byte, 1, 0) <= 0;
}

}  // namespace pharos::cluster
