// One thread of the HTTP server: its listeners and connections, confined to its loop.
#pragma once

#include <uv.h>

#include <array>
#include <atomic>
#include <list>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "absl/container/flat_hash_set.h"
#include "base/clock.h"
#include "base/counter.h"
#include "base/mutex.h"
#include "base/sockets/acceptor.h"
#include "base/sockets/ip_address.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "http/server/connection.h"
#include "http/server/pool_tasks.h"
#include "http/server/server.h"

namespace pharos::http {

// How many connections there are, in the whole server and of each client. Thread-safe.
class ConnectionCounts {
 public:
  ConnectionCounts(int connections_max, int per_client_max)
      : connections_max_(connections_max), per_client_max_(per_client_max) {}

  enum class Verdict { kAccepted, kServerFull, kClientFull };
  // Counts the connection if it is accepted; each that was is removed once. Null: a Unix socket,
  // whose clients are not told apart.
  Verdict Add(const IpAddress* client);
  void Remove(const IpAddress* client);
  void SetPerClientMax(int max);
  bool IsNearLimit(const IpAddress& client);

 private:
  Mutex mutex_;
  const int connections_max_;
  int per_client_max_ ABSL_GUARDED_BY(mutex_);
  int open_ ABSL_GUARDED_BY(mutex_) = 0;
  absl::flat_hash_map<IpAddress, int> by_client_ ABSL_GUARDED_BY(mutex_);
};

// The parts of the API that are counted each by itself: the word behind /v1/.
inline constexpr std::array<std::string_view, 13> kEndpointGroups = {
    "acl", "agent",    "catalog",    "coordinate", "event",   "health", "internal",
    "kv",  "operator", "prometheus", "query",      "session", "status"};
size_t EndpointGroupOf(std::string_view path);  // kEndpointGroups.size(): any other.

struct EndpointCounters {
  Counter responses[6];        // By the hundreds of their status.
  DurationHistogram duration;  // Of those that did not wait for a change.
};

// Written by their thread, read by any.
struct ThreadCounters {
  std::atomic<uint64_t> accepted{0}, open{0}, requests{0}, closed_at_cap{0},
      closed_at_client_cap{0}, malformed{0}, timed_out{0}, too_large{0}, tls_failed{0},
      octets_in{0}, octets_out{0};
  std::array<EndpointCounters, kEndpointGroups.size() + 1> endpoints;
};

class ServerThread {
 public:
  // Connections that are open only to say that there are too many; more are closed without a word.
  static constexpr size_t kRefusedMax = 256;

  // On the loop's thread, as everything here. What is borrowed outlives this.
  ServerThread(Loop& loop, const ServerOptions& options, ConnectionCounts& counts,
               std::unique_ptr<ThreadHandler> handler);
  // Ends the handler, which forgets who waits, and then every connection.
  ~ServerThread();

  absl::Status Listen(Socket socket, bool tls);
  // Binds the path.
  absl::Status ListenUnix(const std::string& path, bool tls);
  // Borrowed; it has given a context before.
  void SetTls(TlsSource& tls) { tls_ = &tls; }

  // As Server::HoldUntilDrained.
  void HoldUntilDrained(std::shared_ptr<void> token);

  Loop& loop() { return loop_; }
  TlsSource& tls() { return *tls_; }
  PoolTasks& handshakes() { return handshakes_; }
  PoolTasks& compression() { return compression_; }
  const ServerOptions& options() const { return options_; }
  ThreadHandler& handler() { return *handler_; }
  ThreadCounters& counters() { return counters_; }
  // The Date header for now; made once a second.
  const std::string& Date();
  // For reads of all connections, one after the other.
  std::string& read_buffer() { return read_buffer_; }
  // Closed when this ends.
  const std::shared_ptr<LoopMailbox>& mailbox() const { return mailbox_; }
  Connection* Find(uint64_t id);  // Null once it is closed.
  void Forget(Connection& connection);
  bool IsNearConnectionLimit(const Connection& connection);

 private:
  absl::Status StartAccepting(Socket socket, const std::string& name, bool tls);
  void Accept(bool tls, Socket socket, const sockaddr_storage& peer);
  // Makes room for who has just come; false when all of this thread's are at work.
  bool CloseLongestIdle();
  void Sweep();
  void AdvanceDrains();

  Loop& loop_;
  const ServerOptions& options_;
  ConnectionCounts& counts_;
  std::unique_ptr<ThreadHandler> handler_;
  TlsSource* tls_ = nullptr;
  std::list<Acceptor> acceptors_;
  // libuv removes the file of a Unix socket when its handle is closed.
  std::list<UvHandle<uv_pipe_t>> socket_files_;
  absl::flat_hash_map<uint64_t, Connection*> connections_;
  // Those of them beyond the bounds, which are told so and not counted.
  absl::flat_hash_set<uint64_t> refused_;
  absl::flat_hash_map<uint64_t, IpAddress>
      clients_;  // Of connections that are not on a Unix socket.
  uint64_t last_id_ = 0;
  const std::shared_ptr<LoopMailbox> mailbox_ = std::make_shared<LoopMailbox>(loop_);
  LoopTimer sweep_;
  bool is_sweeping_ = false;
  std::string read_buffer_;
  int64_t date_s_ = 0;
  std::string date_;
  ThreadCounters counters_;
  // The tokens of HoldUntilDrained, by the turns that they have waited. A request may need two
  // whole turns: one accepts its connection, and one reads it.
  std::array<std::vector<std::shared_ptr<void>>, 3> drains_;
  LoopTimer drain_timer_{loop_.uv()};
  PoolTasks handshakes_{loop_, "http-tls"}, compression_{loop_, "http-gzip"};
};

}  // namespace pharos::http
