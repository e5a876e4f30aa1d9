#include "base/sockets/acceptor.h"

#include <cerrno>
#include <utility>

#include "base/log/fault.h"
#include "base/log/log.h"
#include "base/threads/poll_readable.h"

namespace pharos {
namespace {

constexpr absl::Duration kRetryDelay = absl::Milliseconds(200);
// Connections in one turn of the loop, so that its other work is not held up.
constexpr int kAcceptedAtOnceMax = 1024;

}  // namespace

absl::Status StartListening(const Socket& socket, const std::string& name, int backlog) {
  return listen(socket.fd(), backlog) == 0 ? absl::OkStatus() : ListenError(name, errno);
}

Acceptor::Acceptor(uv_loop_t* loop, Socket socket, std::string name, int backlog, Take take)
    : socket_(std::move(socket)),
      name_(std::move(name)),
      backlog_(backlog),
      take_(std::move(take)),
      retry_(loop) {
  poll_.Init(this, uv_poll_init, loop, socket_.fd());
  Watch();
}

Acceptor::~Acceptor() {
  if (has_fault_) ForgetFault({FaultKind::kCannotListen, name_});
}

void Acceptor::Watch() { PollReadable<Acceptor, &Acceptor::AcceptWaiting>(poll_.get()); }

void Acceptor::AcceptWaiting() {
  absl::Status status;
  for (int i = 0; i < kAcceptedAtOnceMax; ++i) {
    sockaddr_storage peer{};
    socklen_t size = sizeof peer;
    Socket connection(
        accept4(fd(), reinterpret_cast<sockaddr*>(&peer), &size, SOCK_NONBLOCK | SOCK_CLOEXEC));
    const int error = errno;
    if (connection.fd() >= 0) {
      take_(std::move(connection), peer);
    } else if (error != EINTR && error != ECONNABORTED) {
      if (error != EAGAIN) status = error == EINVAL ? ListenAgain() : ListenError(name_, error);
      break;
    }
  }
  Report(status);
  if (status.ok()) return;
  // The socket stays readable, and would wake the thread without end.
  uv_poll_stop(poll_.get());
  retry_.Once(kRetryDelay, [this] {
    Watch();
    AcceptWaiting();
  });
}

// The socket keeps its address, so copies of its descriptor stay valid.
absl::Status Acceptor::ListenAgain() {
  // Clears the error and the shutdown flags, which new connections would inherit.
  const sockaddr nobody{.sa_family = AF_UNSPEC, .sa_data = {}};
  int error = 0;
  socklen_t size = sizeof error;
  if (connect(fd(), &nobody, sizeof nobody) != 0 ||
      getsockopt(fd(), SOL_SOCKET, SO_ERROR, &error, &size) != 0 || listen(fd(), backlog_) != 0) {
    return ListenError(name_, errno);
  }
  PHAROS_LOG(kWarn, "agent", "The listener on %s was closed from outside, and is open again",
             name_);
  return absl::OkStatus();
}

void Acceptor::Report(const absl::Status& status) {
  if (std::exchange(has_fault_, !status.ok()) || has_fault_)
    ReportFault({FaultKind::kCannotListen, name_}, status);
}

}  // namespace pharos
