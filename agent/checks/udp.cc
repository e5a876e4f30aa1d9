// UDP checks. An answer to an empty datagram passes, and an ICMP error fails. Many servers ignore
// such a datagram, so silence passes too, unless the target has answered before.
#include <netinet/in.h>
#include <sys/socket.h>

#include <array>
#include <list>

#include "absl/strings/str_format.h"
#include "agent/checks/endpoint.h"
#include "agent/checks/probe.h"
#include "base/threads/uv_handle.h"
#include "net/dialer.h"
#include "net/resolver.h"

namespace pharos::agent {
namespace {

using registry::Health;

class UdpProbe : public Probe {
 public:
  UdpProbe(const ProbeContext& context, const CheckDefinition& definition, ProbeHistory& history)
      : loop_(context.loop.uv()), definition_(definition), history_(history), resolver_(loop_) {}

  ProbeResult TimedOut(absl::Duration) override {
    const std::string& target = definition_.udp;
    if (sockets_.empty()) return Failure(absl::StrFormat("lookup udp %s: i/o timeout", target));
    if (history_.has_answered)
      return Failure(
          absl::StrFormat("read udp %s: i/o timeout, but it has answered before", target));
    return {Health::kPassing,
            absl::StrFormat("UDP connect %s: Success (no answer, and no refusal)", target)};
  }

 protected:
  std::optional<ProbeResult> Begin() override {
    const absl::StatusOr<Endpoint> endpoint = ParseEndpoint(definition_.udp);
    if (!endpoint.ok()) return Failure(std::string(endpoint.status().message()));
    const auto addresses = resolver_.Start(
        endpoint->host, endpoint->port, [this](const absl::StatusOr<net::SocketAddresses>& found) {
          std::optional<ProbeResult> result = TakeAddresses(found);
          if (result) Finish(*std::move(result));
        });
    return addresses ? TakeAddresses(*addresses) : std::nullopt;
  }

 private:
  // Of one address.
  struct Socket {
    UdpProbe* probe;
    std::string address;
    UvHandle<uv_udp_t> udp;
  };

  // There is no connection that would tell which address of a name is served, so all are asked, and
  // one answer is enough. Returns why none could be.
  std::optional<ProbeResult> TakeAddresses(const absl::StatusOr<net::SocketAddresses>& addresses) {
    if (!addresses.ok()) return Failure(std::string(addresses.status().message()));
    for (const sockaddr_storage& address : *addresses) {
      Socket& socket = sockets_.emplace_back();
      socket.probe = this;
      socket.address = net::SocketAddressText(address);
      const int error = SendTo(address, socket);
      if (error != 0) TakeFailure(socket, "dial", error);
    }
    return failed_ == sockets_.size() ? std::optional(Failure(why_)) : std::nullopt;
  }

  // An empty datagram, the least that a service could take for a request. The socket is connected:
  // only then does the system tell us of an ICMP refusal.
  int SendTo(const sockaddr_storage& address, Socket& socket) {
    int error = socket.udp.Open(&socket, [this](uv_udp_t* udp) { return uv_udp_init(loop_, udp); });
    if (error != 0) return error;
    error = uv_udp_connect(socket.udp.get(), reinterpret_cast<const sockaddr*>(&address));
    if (error != 0) return error;
    uv_os_fd_t fd = -1;
    uv_fileno(reinterpret_cast<const uv_handle_t*>(socket.udp.get()), &fd);
    if (net::IsConnectedToItself(fd)) return UV_ECONNREFUSED;
    // Without these, the kernel does not report that a host or network is unreachable.
    const int on = 1;
    setsockopt(fd, IPPROTO_IP, IP_RECVERR, &on, sizeof on);
    if (address.ss_family == AF_INET6) setsockopt(fd, IPPROTO_IPV6, IPV6_RECVERR, &on, sizeof on);
    error = uv_udp_recv_start(
        socket.udp.get(),
        [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
          auto* probe = static_cast<Socket*>(handle->data)->probe;
          *buffer = uv_buf_init(probe->buffer_.data(), probe->buffer_.size());
        },
        [](uv_udp_t* udp, ssize_t count, const uv_buf_t*, const sockaddr* from, unsigned) {
          // Nothing, from nobody: libuv says that it has read all.
          if (count == 0 && from == nullptr) return;
          auto* answered = static_cast<Socket*>(udp->data);
          answered->probe->TakeAnswer(*answered, count);
        });
    if (error != 0) return error;
    std::array<char, 1> nothing{};
    const uv_buf_t datagram = uv_buf_init(nothing.data(), 0);
    const int sent = uv_udp_try_send(socket.udp.get(), &datagram, 1, nullptr);
    return sent < 0 ? sent : 0;
  }

  void TakeAnswer(Socket& socket, ssize_t count) {
    if (count >= 0) {
      history_.has_answered = true;
      Finish({Health::kPassing, absl::StrFormat("UDP connect %s: Success", definition_.udp)});
      return;
    }
    TakeFailure(socket, "read", static_cast<int>(count));
    if (failed_ == sockets_.size()) Finish(Failure(why_));
  }

  void TakeFailure(Socket& socket, std::string_view doing, int error) {
    socket.udp.Close();
    ++failed_;
    if (!why_.empty()) return;  // The first address is the one that is meant most likely.
    why_ = absl::StrFormat("%s udp %s: %s", doing, socket.address, net::ErrorText(error));
  }

  static ProbeResult Failure(std::string why) { return {Health::kCritical, std::move(why)}; }

  uv_loop_t* loop_;
  const CheckDefinition& definition_;
  ProbeHistory& history_;
  net::Resolver resolver_;
  std::list<Socket> sockets_;  // In their places: libuv's handles point to them.
  size_t failed_ = 0;          // Of them.
  std::string why_;            // The first that failed.
  std::array<char, 2048> buffer_;
};

}  // namespace

std::unique_ptr<Probe> MakeUdpProbe(const ProbeContext& context, const CheckDefinition& definition,
                                    ProbeHistory& history) {
  return std::make_unique<UdpProbe>(context, definition, history);
}

}  // namespace pharos::agent
