#include <poll.h>
#include <sys/socket.h>

#include <cerrno>
#include <system_error>

#include "absl/strings/numbers.h"
#include "absl/strings/str_format.h"
#include "agent/api/lookup_message.h"
#include "base/go_duration.h"
#include "base/ip_address.h"
#include "base/random.h"
#include "base/socket.h"
#include "base/status_macros.h"
#include "base/times.h"
#include "cli/client/command.h"
#include "dns/wire/types.h"

namespace pharos::agent {
namespace {

constexpr Flag kLookupFlags[] = {
    {"port", "number", "Port of the DNS server. Default: 8600."},
    {"server", "address", "IP address of the DNS server. Default: 127.0.0.1."},
    {"short", "", "Print only the data of the answer records."},
    {"tcp", "", "Send the query over TCP."},
    {"timeout", "duration", "Time to wait for a response. Default: 5s."},
};

// One exchange with the server, on a socket connected to it, within a deadline.
class Exchange {
 public:
  Exchange(const SocketAddress& server, absl::Duration timeout)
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

// Asks and prints; whether the answer is NOERROR.
absl::StatusOr<bool> Lookup(const ParsedFlags& parsed, std::ostream& out) {
  const std::string server_text = std::string(parsed.Last("server", "127.0.0.1"));
  const std::string port_text = std::string(parsed.Last("port", "8600"));
  const auto ip = IpAddress::Parse(server_text);
  if (!ip) {
    return absl::InvalidArgumentError(
        absl::StrFormat("-server is \"%s\"; expected an IP address", server_text));
  }
  int port = 0;
  if (!absl::SimpleAtoi(port_text, &port) || port < 1 || port > 65535) {
    return absl::InvalidArgumentError(
        absl::StrFormat("-port is \"%s\"; expected a port from 1 to 65535", port_text));
  }
  ASSIGN_OR_RETURN(const absl::Duration timeout, ParseGoDuration(parsed.Last("timeout", "5s")));
  const auto id = static_cast<uint16_t>(SecureRandomU64());
  ASSIGN_OR_RETURN(const std::vector<uint8_t> query,
                   MakeLookupQuery(parsed.arguments[0],
                                   parsed.arguments.size() > 1 ? parsed.arguments[1] : "", id));

  const SocketAddress server{*ip, static_cast<uint16_t>(port)};
  const bool short_form = parsed.Has("short");
  bool tcp = parsed.Has("tcp");
  const MonotonicTime start = MonotonicTime::Now();
  Exchange exchange(server, timeout);
  LookupReply reply;
  if (!tcp) {
    ASSIGN_OR_RETURN(const std::vector<uint8_t> message, exchange.OverUdp(query));
    ASSIGN_OR_RETURN(reply, ReadLookupReply(message, id, short_form));
    tcp = reply.truncated;
  }
  if (tcp) {
    ASSIGN_OR_RETURN(const std::vector<uint8_t> message, exchange.OverTcp(query));
    ASSIGN_OR_RETURN(reply, ReadLookupReply(message, id, short_form));
  }
  out << reply.text;
  if (!short_form) {
    out << absl::StrFormat("\n;; %.1f ms from %s over %s\n",
                           absl::ToDoubleMilliseconds(MonotonicTime::Now() - start),
                           server.ToString(), tcp ? "tcp" : "udp");
  }
  return reply.no_error;
}

}  // namespace

int RunLookup(Arguments arguments, const Streams& streams) {
  ParsedFlags parsed;
  const auto done = ReadCommandFlags(
      "Usage: pharos lookup [options] NAME [TYPE]\n\n"
      "  Queries a DNS server. If NAME is an IP address, looks up its PTR record.",
      kLookupFlags, arguments, streams, parsed, Operands::kAnywhere);
  if (done) return *done;
  if (parsed.arguments.empty() || parsed.arguments.size() > 2) {
    streams.err << "expected NAME and an optional TYPE, for example: pharos lookup "
                   "web.service.consul SRV\n";
    return kExitError;
  }
  const absl::StatusOr<bool> no_error = Lookup(parsed, streams.out);
  if (no_error.ok()) return *no_error ? kExitOk : kExitError;
  streams.err << std::string(no_error.status().message()) << "\n";
  return kExitError;
}

}  // namespace pharos::agent
