// What stands between sockets and answers: a listener hands each message to its thread's
// QueryHandler, and the handler gives the answer at once or sends it later.
#pragma once

#include <netinet/in.h>

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "absl/time/time.h"
#include "base/octets.h"
#include "base/sockets/ip_address.h"
#include "dns/wire/types.h"

namespace pharos::dns {

class Listener;
struct TcpCounters;
struct UdpCounters;

// Where an answer goes. A plain value: it may outlive the TCP connection it came from (the answer
// then goes nowhere) but not its listener. Used on its listener's thread only.
struct ReplyPath {
  Listener* listener = nullptr;
  Transport transport = Transport::kUdp;
  SocketAddress client;
  // UDP on a wildcard address: the address that was asked, which the answer must leave from.
  IpAddress local_ip;
  bool local_ip_known = false;
  // Queries arrive faster than they are handled, so the kernel is about to drop some.
  bool overloaded = false;
  uint32_t local_interface = 0;  // The index, if that address is link-local.
  uint32_t request_id = 0;       // HTTPS: which request of the connection.
  // TCP: which connection, whose number is never used again for another, and how long it is kept
  // open without a query.
  uint64_t connection_id = 0;
  absl::Duration idle_timeout = absl::ZeroDuration();
};

// The messages of one answer that is too long for one, as a zone is (RFC 5936 section 2.2). Made
// when the client has room for them.
class MessageSource {
 public:
  virtual ~MessageSource() = default;
  // Puts the next one into `message`, at most 65,535 octets, and says whether more will follow.
  virtual bool Next(std::vector<uint8_t>& message) = 0;
};

class Listener {
 public:
  virtual ~Listener() = default;
  // In the place of Send: all messages of the source, one after the other. Only where the path is
  // TCP; the source may outlive its connection by a turn of the loop.
  virtual void Stream(const ReplyPath& path, std::unique_ptr<MessageSource> source) {
    static_cast<void>(path), static_cast<void>(source);
  }
  // Sends an answer that was not ready when its query was handled.
  virtual void Send(const ReplyPath& path, Octets message) = 0;
  // Where it listens, with the port the kernel picked; the IP may be a wildcard.
  virtual SocketAddress LocalAddress() const { return {}; }
};

// Receives the counters of each kind of listener.
struct CounterReader {
  std::function<void(const UdpCounters&)> udp = [](const UdpCounters&) {};
  std::function<void(const TcpCounters&)> tcp = [](const TcpCounters&) {};
};

// A listener that owns a listening socket.
class SocketListener : public Listener {
 public:
  virtual Transport transport() const = 0;
  virtual int descriptor() const = 0;
  // Leaves further datagrams or connections in the socket's queue, for a process that has a copy of
  // the descriptor, and closes the connections that wait for nothing. Call it again until it
  // returns true: no connection is left.
  virtual bool Drain() = 0;
  // From any one thread.
  virtual void ReportCounters(const CounterReader& reader) = 0;
};

// Answers messages for one thread. All calls come on that thread's loop.
class QueryHandler {
 public:
  virtual ~QueryHandler() = default;
  // Around each run of Handle calls: what is pinned in between (a ReadGuard) is held for one batch
  // and never across a turn of the loop.
  virtual void BeginBatch() = 0;
  virtual void EndBatch() = 0;
  // Tells of the messages that HandleAhead will be called for in this batch, so that they can be
  // looked up together. Borrowed until EndBatch.
  virtual void LookAhead(std::span<const Octets> requests) { static_cast<void>(requests); }
  // Answers `request` into `reply`, which has room for the largest message of the path's transport,
  // and returns the answer's length. 0: none is due; nullopt: it comes later, exactly once, by
  // path.listener->Send. `request` is gone after the call.
  virtual std::optional<size_t> Handle(Octets request, const ReplyPath& path,
                                       MutableOctets reply) = 0;
  // The same for the `i`-th message that LookAhead was told of.
  virtual std::optional<size_t> HandleAhead(size_t i, Octets request, const ReplyPath& path,
                                            MutableOctets reply) {
    static_cast<void>(i);
    return Handle(request, path, reply);
  }
};

}  // namespace pharos::dns
