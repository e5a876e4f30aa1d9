#include "agent/listen/relay.h"

#include <sys/socket.h>

#include <algorithm>
#include <array>
#include <utility>
#include <vector>

#include "absl/time/clock.h"
#include "base/sockets/socket.h"
#include "base/times.h"
#include "dns/worker.h"

namespace pharos::agent {
namespace {

using Relayed = dns::PendingQueries::Relayed;

// More than the successor waits for another datacenter.
constexpr absl::Duration kRelayMax = absl::Seconds(3);
constexpr absl::Duration kRelayPause = absl::Milliseconds(20);
// Less than it lets one client have waiting, or connected.
constexpr size_t kRelayedAtOnce = 32;

void LimitWaiting(const Socket& socket, MonotonicTime deadline) {
  const timeval left =
      absl::ToTimeval(std::max(deadline - MonotonicTime::Now(), absl::Microseconds(1)));
  for (const int option : {SO_SNDTIMEO, SO_RCVTIMEO}) {
    setsockopt(socket.fd(), SOL_SOCKET, option, &left, sizeof left);
  }
}

// An error shows when the reply is read.
Socket SendRelayed(const Relayed& query, const SocketAddress& to, MonotonicTime deadline) {
  const bool is_udp = query.transport == Transport::kUdp;
  sockaddr_storage address{};
  const socklen_t size = to.ToSockaddr(address);
  Socket own(socket(address.ss_family, is_udp ? SOCK_DGRAM : SOCK_STREAM, 0));
  LimitWaiting(own, deadline);
  std::vector<uint8_t> bytes = query.message;
  if (!is_udp) {
    bytes.insert(bytes.begin(), {static_cast<uint8_t>(query.message.size() >> 8),
                                 static_cast<uint8_t>(query.message.size())});
  }
  if (connect(own.fd(), reinterpret_cast<const sockaddr*>(&address), size) != 0) return Socket();
  send(own.fd(), bytes.data(), bytes.size(), MSG_NOSIGNAL);
  return own;
}

// Replaces the query's message.
bool ReceiveRelayed(const Socket& socket, Relayed& query, MonotonicTime deadline) {
  LimitWaiting(socket, deadline);
  const bool is_udp = query.transport == Transport::kUdp;
  std::array<uint8_t, 2> length = {0xff, 0xff};
  if (!is_udp && recv(socket.fd(), length.data(), 2, MSG_WAITALL) != 2) return false;
  std::vector<uint8_t> reply(size_t{length[0]} << 8 | length[1]);
  const ssize_t size = recv(socket.fd(), reply.data(), reply.size(), MSG_WAITALL);
  if (size < static_cast<ssize_t>(dns::kHeaderOctets) || (!is_udp && size != std::ssize(reply))) {
    return false;
  }
  // A program that has just started may not have reached its servers yet.
  if (static_cast<dns::Rcode>(reply[3] & 0x0f) == dns::Rcode::kServFail) return false;
  query.message.assign(reply.begin(), reply.begin() + size);
  return true;
}

}  // namespace

void RelayWaitingQueries(dns::Server& server, const SocketAddress& successor) {
  std::vector<std::pair<size_t, Relayed>> queries;  // With their threads.
  server.ForEachThread([&](dns::ThreadHandler& handler, int thread) {
    for (Relayed& query : WorkerOf(handler).pending().ListRelayed()) {
      queries.emplace_back(thread, std::move(query));
    }
  });
  const MonotonicTime deadline = MonotonicTime::Now() + kRelayMax;
  bool has_failed = false;
  for (size_t first = 0; first < queries.size(); first += kRelayedAtOnce) {
    std::vector<Socket> sockets;
    for (size_t i = first; i < std::min(first + kRelayedAtOnce, queries.size()); ++i) {
      sockets.push_back(SendRelayed(queries[i].second, successor, deadline));
    }
    for (size_t i = 0; i < sockets.size(); ++i) {
      Relayed& query = queries[first + i].second;
      if (!ReceiveRelayed(sockets[i], query, deadline)) {
        has_failed = true;
        continue;
      }
      server.RunOnThread(queries[first + i].first, [&query](const dns::Server::Thread& thread) {
        WorkerOf(*thread.handler).pending().AnswerRelayed(query);
      });
    }
  }
  if (has_failed) absl::SleepFor(kRelayPause);
}

}  // namespace pharos::agent
