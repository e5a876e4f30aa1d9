// The DNS front end: so many threads, each with its own sockets on every address, and nothing that
// they share.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "absl/status/statusor.h"
#include "absl/time/time.h"
#include "base/mutex.h"
#include "base/sockets/handed_sockets.h"
#include "base/sockets/ip_address.h"
#include "base/threads/loop.h"
#include "dns/transport/encryption.h"
#include "dns/transport/listener.h"
#include "dns/transport/tcp_listener.h"
#include "dns/transport/udp_listener.h"

namespace pharos::dns {

struct ServerOptions {
  // UDP and TCP are served on each, except at the ports that `encryption` names. Port 0: the
  // kernel picks one, the same for both.
  std::vector<SocketAddress> addresses;
  int threads = 1;
  TcpLimits tcp;
  EncryptionOptions encryption = {};
  // Borrowed until Start returns: sockets that a process before this one has left are taken first.
  HandedSockets* handed = nullptr;
};

// What a thread's handler needs to live and to end: its own handles on the loop, closed before the
// loop ends.
class ThreadHandler : public QueryHandler {
 public:
  // On the loop's thread, once: closes every handle; `closed` is called when no callback comes any
  // more and the handler may be destroyed.
  virtual void Close(std::function<void()> closed) = 0;
  // Whether a query that was handled has yet to be answered.
  virtual bool HasPendingQueries() const { return false; }
};

class Server {
 public:
  // Called on each thread's loop, to make what answers there.
  using HandlerFactory = std::function<std::unique_ptr<ThreadHandler>(Loop& loop, int thread)>;

  // Opens the sockets of all threads, to be handed to Start; queries wait in them until then. No
  // port may be 0. Errors are those of Start.
  static absl::StatusOr<HandedSockets> Bind(const ServerOptions& options);
  // Starts the threads `dns-0` ... and serves, on an address that the machine lacks once it
  // appears. A port that cannot be had, or that another process has, is Unavailable: `cannot listen
  // on udp 127.0.0.1:8600: address already in use`.
  static absl::StatusOr<std::unique_ptr<Server>> Start(const ServerOptions& options,
                                                       const HandlerFactory& make_handler);
  // Stops answering and ends the threads.
  ~Server();

  // Where it serves the transport, with the ports the kernel picked.
  std::vector<SocketAddress> addresses(Transport transport = Transport::kUdp) const;
  // From any thread but the server's.
  void SetTrustedProxies(const std::vector<Cidr>& proxies);
  // Serves there too. From any thread but the server's. Errors are those of Start.
  absl::Status AddAddress(const SocketAddress& address);

  struct UdpSocket {
    int descriptor;
    SocketAddress address;
  };
  // From any thread but the server's.
  std::vector<UdpSocket> ListUdpSockets() const;

  // Keeps its sockets open for a process to come. From any one thread.
  void HandOver(HandedSockets& sockets);
  // After HandOver: leaves new queries in the sockets, and closes idle connections. Returns whether
  // all queries that were read are answered, and all connections closed.
  bool StopReading();
  // Repeats StopReading, and `meanwhile`, until that is so, for at most `wait_max`.
  void Drain(absl::Duration wait_max, const std::function<void()>& meanwhile = nullptr);
  // The loops of all its threads, those for handshakes first.
  std::vector<Loop*> loops() const;

  // Runs `work` on each thread with its handler, one after the other, and waits.
  void ForEachThread(const std::function<void(ThreadHandler&, int thread)>& work);

  // What a thread serves with. `listeners` grows, on that thread, with each new address.
  struct Thread {
    std::unique_ptr<Loop> loop;
    std::unique_ptr<ThreadHandler> handler;
    std::unique_ptr<Encryption> encryption;  // Null without an encrypted port.
    std::vector<std::unique_ptr<SocketListener>> listeners;
  };
  // Runs `work` on the thread `index` modulo their number, and waits. For front ends that feed the
  // thread's handler from elsewhere; they close their handles before the server is destroyed.
  void RunOnThread(size_t index, const std::function<void(const Thread&)>& work);

  // From any one thread; each listener's counters, in the order of the threads and addresses.
  void ReadCounters(const CounterReader& reader);
  // From any thread: what waits for the threads that do TLS handshakes.
  uint64_t QueuedHandshakeBytes() const;

 private:
  Server() = default;
  absl::Status StartThread(int index, const ServerOptions& options,
                           const HandlerFactory& make_handler);
  // Closing the sockets of a process that had more threads would lose the queries in them.
  absl::Status ListenOnSurplus(const ServerOptions& options);
  // On the thread's loop.
  static absl::Status Listen(Thread& thread, const ServerOptions& options,
                             const SocketAddress& address);

  ServerOptions later_options_;  // For addresses that are added.
  // Also held to change the threads' lists of listeners, and to read them from another thread.
  mutable Mutex mutex_;
  std::vector<SocketAddress> addresses_ ABSL_GUARDED_BY(mutex_);
  std::vector<std::unique_ptr<Thread>> threads_;
};

}  // namespace pharos::dns
