// Queries over TCP for one thread (RFC 1035 section 4.2.2, RFC 7766): pipelined, answered in any
// order, with bounds on everything a client could make us hold. The same listener serves DNS over
// TLS (RFC 7858) and over HTTPS (RFC 8484), with encryption and another framing.
#pragma once

#include <uv.h>

#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "absl/status/status.h"
#include "base/containers/untouched_vector.h"
#include "base/counter.h"
#include "base/sockets/acceptor.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "base/threads/uv_handle.h"
#include "base/times.h"
#include "dns/transport/client_counts.h"
#include "dns/transport/connection_memory.h"
#include "dns/transport/listener.h"
#include "dns/transport/tcp_limits.h"

namespace pharos::dns {

// One thread writes, any thread reads.
struct TcpCounters {
  Transport transport = Transport::kTcp;
  Counter accepted;
  Counter open;
  Counter closed_idle;
  Counter closed_under_pressure;  // Idle for less than the whole time-out, as many were open.
  Counter closed_at_cap;
  Counter closed_at_client_cap;
  Counter closed_for_memory;
  Counter refused_at_client_cap;  // None of the client's connections was idle.
  Counter received;
  Counter handshakes_full, handshakes_resumed, handshakes_failed, handshakes_timed_out;
  Counter handshakes_shed;    // Too many were waiting.
  Counter rejected_requests;  // With an HTTP error.
};

class Encryption;
struct HandshakeStep;

class TcpListener : public SocketListener {
 public:
  // On the loop's thread, as everything else here; `handler` is borrowed. Listen must follow.
  // `encryption` is borrowed too, and needed by the encrypted transports.
  TcpListener(uv_loop_t* loop, QueryHandler& handler, const TcpLimits& limits,
              Transport transport = Transport::kTcp, Encryption* encryption = nullptr);
  // Closes all connections; libuv lets go of the handles in a later turn of the loop.
  ~TcpListener() override;

  // Takes a bound socket.
  absl::Status Listen(Socket socket);
  void Send(const ReplyPath& path, Octets message) override;
  void Stream(const ReplyPath& path, std::unique_ptr<MessageSource> source) override;
  SocketAddress LocalAddress() const override { return bound_; }
  Transport transport() const override { return counters_.transport; }
  // Of the socket that connections come to.
  int descriptor() const override;
  bool Drain() override;
  void ReportCounters(const CounterReader& reader) override { reader.tcp(counters_); }

 private:
  struct Connection;
  struct PendingWrite;

  void Accept(Socket socket, const sockaddr_storage& peer);
  // Never on a plain port, which the proxy's own machine uses too.
  bool IsTrustedProxy(const IpAddress& peer) const;
  // Makes room for one more connection of `client`; false if there is none.
  bool MakeRoomFor(const IpAddress& client);
  // Something has come or left.
  void Touch(Connection& connection);
  void OnRead(Connection& connection, std::string_view data);
  void OnEndOfInput(Connection& connection);
  // Hands the bytes to the thread for handshakes; nothing is read until it is done with them.
  void ContinueHandshake(Connection& connection, std::string_view data);
  void OnHandshakeStep(Connection& connection);
  // Handles the whole messages that have come, as far as the bounds allow.
  void HandleInput(Connection& connection);
  // One batch of that, up to the bound on what is unsent; false when there was nothing to handle.
  bool HandleSome(Connection& connection);
  // Takes messages of the streams as far as the client has room for them.
  void FillFromStreams(Connection& connection);
  void OnWritten(Connection& connection, size_t octets);
  void Write(Connection& connection);
  // Returns the bytes for the socket in place of the output, valid until the next call.
  std::string_view TakeOutput(Connection& connection);
  void WriteToSocket(Connection& connection, std::string_view octets);
  // Reads on or not, and closes, as the connection's state wants.
  void Update(Connection& connection);
  // Records the connection's memory, and closes connections, perhaps this one, until all fit.
  void Account(Connection& connection);
  // Closes the connection that has held the most for the longest. False if there is none.
  bool CloseCostliest();
  void SetReading(Connection& connection, bool reads);
  // Ends HTTP and TLS in order, if the socket takes that at once.
  void SayGoodbye(Connection& connection);
  // Closes only once the client has, so that the kernel does not discard the last bytes sent.
  void Linger(Connection& connection);
  void SetDeadline(Connection& connection, absl::Duration after);
  void Close(Connection& connection);
  // Of all connections, or of `client` alone if it is given, the one with nothing under way for
  // longest; null if there is none.
  Connection* FindLongestIdle(const IpAddress* client);
  void CloseLongestIdle();
  // Whether a query of the connection is unanswered, unread or, on a new one, still to come.
  bool IsInUse(const Connection& connection) const;
  void CloseOverdue();
  void Sweep();

  uv_loop_t* loop_;
  MonotonicTime reads_until_;  // Once it drains.
  QueryHandler& handler_;
  const TcpLimits limits_;
  Encryption* const encryption_;  // Null for plain TCP.
  std::optional<Acceptor> acceptor_;
  SocketAddress bound_;
  LoopTimer sweep_;
  bool is_sweeping_ = false;
  absl::flat_hash_map<uint64_t, Connection*> connections_;
  std::list<Connection*> by_activity_;  // All of them; where nothing happened for longest first.
  absl::flat_hash_set<Connection*> with_deadline_;  // In their handshake, or lingering.
  ClientCounts clients_;
  ConnectionMemory memory_;
  uint64_t last_id_ = 0;
  UntouchedVector<uint8_t> read_buffer_;
  UntouchedVector<uint8_t> reply_buffer_;
  std::string socket_buffer_;
  TcpCounters counters_;
};

}  // namespace pharos::dns
