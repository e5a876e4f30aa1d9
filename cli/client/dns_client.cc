#include "cli/client/dns_client.h"

#include <poll.h>
#include <sys/socket.h>
#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <system_error>
#include <vector>

#include "absl/strings/str_format.h"
#include "base/random.h"
#include "base/sockets/socket.h"
#include "base/status_macros.h"
#include "base/text/go_duration.h"
#include "base/times.h"
#include "dns/wire/types.h"

namespace pharos::agent {
namespace {

// One exchange with the server, on a socket connected to it, within a deadline.
class DnsExchange {
 public:
  DnsExchange(const SocketAddress& server, absl::Duration timeout)
      : server_(server), timeout_(timeout), deadline_(MonotonicTime::Now() + timeout) {}

  absl::StatusOr<std::vector<uint8_t>> OverUdp(const std::vector<uint8_t>& query) {
    RETURN_IF_ERROR(Connect(SOCK_DGRAM));
    RETURN_IF_ERROR(Send(query));
    std::vector<uint8_t> message(dns::kMessageOctetsMax);
    ASSIGN_OR_RETURN(const size_t octets, Receive(message));
    message.resize(octets);
    return message;
  }

  absl::StatusOr<std::vector<uint8_t>> OverTcp(const std::vector<uint8_t>& query) {
    RETURN_IF_ERROR(Connect(SOCK_STREAM));
    std::vector<uint8_t> framed(2);
    StoreU16(framed.data(), static_cast<uint16_t>(query.size()));
    framed.insert(framed.end(), query.begin(), query.end());
    RETURN_IF_ERROR(Send(framed));
    std::vector<uint8_t> length(2);
    RETURN_IF_ERROR(ReceiveAll(length));
    std::vector<uint8_t> message(LoadU16(length.data()));
    RETURN_IF_ERROR(ReceiveAll(message));
    return message;
  }

 private:
  absl::Status Failure(int error) const {
    if (error == ECONNREFUSED) {
      return absl::UnavailableError(
          absl::StrFormat("connection to %s refused; is the agent running?", server_.ToString()));
    }
    if (error == EAGAIN) {
      return absl::DeadlineExceededError(absl::StrFormat(
          "no answer from %s within %s", server_.ToString(), FormatGoDuration(timeout_)));
    }
    return absl::UnavailableError(absl::StrFormat("cannot query %s: %s", server_.ToString(),
                                                  std::generic_category().message(error)));
  }

  absl::Status Connect(int type) {
    socket_ = Socket(socket(server_.ip.is_v4() ? AF_INET : AF_INET6, type | SOCK_CLOEXEC, 0));
    sockaddr_storage storage;
    const socklen_t size = server_.ToSockaddr(storage);
    const timeval patience = absl::ToTimeval(timeout_);  // Bounds connect(2) as well.
    setsockopt(socket_.fd(), SOL_SOCKET, SO_SNDTIMEO, &patience, sizeof patience);
    if (socket_.fd() < 0 ||
        connect(socket_.fd(), reinterpret_cast<const sockaddr*>(&storage), size) != 0) {
      return Failure(errno == EINPROGRESS ? EAGAIN : errno);
    }
    return absl::OkStatus();
  }

  absl::Status Send(Octets octets) {
    const ssize_t sent = send(socket_.fd(), octets.data(), octets.size(), MSG_NOSIGNAL);
    return sent == static_cast<ssize_t>(octets.size()) ? absl::OkStatus() : Failure(errno);
  }

  absl::StatusOr<size_t> Receive(MutableOctets room) {
    pollfd waiting{.fd = socket_.fd(), .events = POLLIN, .revents = 0};
    const int64_t left_ms =
        std::max<int64_t>(0, absl::ToInt64Milliseconds(deadline_ - MonotonicTime::Now()));
    if (poll(&waiting, 1, static_cast<int>(left_ms)) != 1) return Failure(EAGAIN);
    const ssize_t got = recv(socket_.fd(), room.data(), room.size(), 0);
    if (got < 0) return Failure(errno);
    return static_cast<size_t>(got);
  }

  absl::Status ReceiveAll(MutableOctets room) {
    while (!room.empty()) {
      ASSIGN_OR_RETURN(const size_t got, Receive(room));
      if (got == 0) {
        return absl::UnavailableError(
            absl::StrFormat("%s closed the connection without an answer", server_.ToString()));
      }
      room = room.subspan(got);
    }
    return absl::OkStatus();
  }

  SocketAddress server_;
  absl::Duration timeout_;
  MonotonicTime deadline_;
  Socket socket_;
};

}  // namespace

absl::StatusOr<LookupReply> AskDns(const DnsQuery& query, bool& over_tcp) {
  const auto id = static_cast<uint16_t>(SecureRandomU64());
  ASSIGN_OR_RETURN(const std::vector<uint8_t> request, MakeLookupQuery(query.name, query.type, id));
  DnsExchange exchange(query.server, query.timeout);
  if (!over_tcp) {
    ASSIGN_OR_RETURN(const std::vector<uint8_t> message, exchange.OverUdp(request));
    ASSIGN_OR_RETURN(LookupReply reply, ReadLookupReply(message, id, query.short_form));
    if (!reply.truncated) return reply;
    over_tcp = true;
  }
  ASSIGN_OR_RETURN(const std::vector<uint8_t> message, exchange.OverTcp(request));
  return ReadLookupReply(message, id, query.short_form);
}

}  // namespace pharos::agent
