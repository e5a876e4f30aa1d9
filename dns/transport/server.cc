#include "dns/transport/server.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <future>
#include <optional>
#include <utility>

#include "absl/strings/str_format.h"
#include "absl/time/clock.h"
#include "base/status_macros.h"
#include "base/times.h"

namespace pharos::dns {
namespace {

// How often another port is tried when the kernel's choice for UDP is taken for TCP.
constexpr int kPortTriesMax = 32;
constexpr absl::Duration kDrainInterval = absl::Milliseconds(2);

std::vector<Transport> TransportsAt(const ServerOptions& options, const SocketAddress& address) {
  const Transport stream = options.encryption.StreamTransportAt(address.port);
  if (IsEncrypted(stream)) return {stream};
  return {Transport::kUdp, stream};
}

bool IsHanded(const ServerOptions& options, Transport transport, const SocketAddress& address) {
  return options.handed != nullptr && options.handed->Has(transport, address);
}

absl::StatusOr<Socket> TakeOrOpen(const ServerOptions& options, Transport transport,
                                  const SocketAddress& address) {
  if (options.handed != nullptr) {
    if (std::optional<Socket> handed = options.handed->Take(transport, address)) {
      return *std::move(handed);
    }
  }
  return OpenListeningSocket(transport, address, true, AbsentAddress::kAccept);
}

// The kernel prefers a handed socket on a specific address to a new one on the wildcard address. It
// stays in use, since the queries in it would otherwise be lost.
std::vector<SocketAddress> WithHandedAddresses(const ServerOptions& options) {
  std::vector<SocketAddress> all;
  if (options.handed != nullptr) all = options.handed->AddressesWithin(options.addresses);
  all.insert(all.begin(), options.addresses.begin(), options.addresses.end());
  return all;
}

// Our own sockets share their addresses among the threads, which would let a second agent of the
// same user join in unseen and take half of the queries.
absl::Status CheckNobodyListens(const ServerOptions& options, const SocketAddress& address) {
  for (const Transport transport : TransportsAt(options, address)) {
    // A handed socket on a wildcard address conflicts with any other, and the reverse.
    if (options.handed != nullptr && options.handed->HasPort(transport, address.port)) continue;
    RETURN_IF_ERROR(CheckAddressIsFree(transport, address, AbsentAddress::kAccept));
  }
  return absl::OkStatus();
}

// Lets the kernel queue what arrives before a listener has the socket. It records the destination
// of a datagram, which the reply of a wildcard socket needs, only if that was asked for by then.
bool QueueArrivals(const Socket& socket, Transport transport, const IpAddress& ip) {
  if (transport != Transport::kUdp) return listen(socket.fd(), SOMAXCONN) == 0;
  const int on = 1;
  return !ip.IsUnspecified() ||
         setsockopt(socket.fd(), ip.is_v4() ? IPPROTO_IP : IPPROTO_IPV6,
                    ip.is_v4() ? IP_PKTINFO : IPV6_RECVPKTINFO, &on, sizeof on) == 0;
}

// The address with a port that is free for both transports.
absl::StatusOr<SocketAddress> PickPort(SocketAddress address) {
  absl::Status last;
  for (int i = 0; i < kPortTriesMax; ++i) {
    ASSIGN_OR_RETURN(const Socket udp, OpenListeningSocket(Transport::kUdp, address, false));
    const SocketAddress bound = BoundAddress(udp);
    last = CheckAddressIsFree(Transport::kTcp, bound);
    if (last.ok()) return bound;
  }
  return last;
}

}  // namespace

absl::StatusOr<HandedSockets> Server::Bind(const ServerOptions& options) {
  for (const SocketAddress& address : options.addresses) {
    RETURN_IF_ERROR(CheckNobodyListens(options, address));
  }
  HandedSockets bound;
  for (const SocketAddress& address : WithHandedAddresses(options)) {
    for (const Transport transport : TransportsAt(options, address)) {
      for (int i = 0; i < options.threads || IsHanded(options, transport, address); ++i) {
        ASSIGN_OR_RETURN(const Socket socket, TakeOrOpen(options, transport, address));
        if (!QueueArrivals(socket, transport, address.ip)) {
          return absl::ErrnoToStatus(errno, "cannot listen on " + address.ToString());
        }
        bound.Add(socket.fd());
      }
    }
  }
  return bound;
}

absl::StatusOr<std::unique_ptr<Server>> Server::Start(const ServerOptions& options,
                                                      const HandlerFactory& make_handler) {
  std::unique_ptr<Server> server(new Server);
  server->later_options_ = {.addresses = {}, .tcp = options.tcp, .encryption = options.encryption};
  for (SocketAddress address : options.addresses) {
    if (address.port == 0) {
      ASSIGN_OR_RETURN(address, PickPort(address));
    }
    RETURN_IF_ERROR(CheckNobodyListens(options, address));
    const MutexLock lock(server->mutex_);
    server->addresses_.push_back(address);
  }
  for (int i = 0; i < options.threads; ++i) {
    RETURN_IF_ERROR(server->StartThread(i, options, make_handler));
  }
  RETURN_IF_ERROR(server->ListenOnSurplus(options));
  return server;
}

absl::Status Server::ListenOnSurplus(const ServerOptions& options) {
  absl::Status status;
  size_t next = 0;
  for (const SocketAddress& address : WithHandedAddresses(options)) {
    while (status.ok() && IsHanded(options, TransportsAt(options, address).front(), address)) {
      Thread& thread = *threads_[next++ % threads_.size()];
      thread.loop->PostAndWait([&] { status = Listen(thread, options, address); });
    }
  }
  return status;
}

absl::Status Server::StartThread(int index, const ServerOptions& options,
                                 const HandlerFactory& make_handler) {
  threads_.push_back(std::make_unique<Thread>());
  Thread& thread = *threads_.back();
  thread.loop =
      std::make_unique<Loop>(absl::StrFormat("dns-%d", index), Loop::Priority::kPreferred);
  std::vector<SocketAddress> all;
  {
    const MutexLock lock(mutex_);
    all = addresses_;
  }
  absl::Status status;
  thread.loop->PostAndWait([&] {
    thread.handler = make_handler(*thread.loop, index);
    if (options.encryption.enabled()) {
      thread.encryption = std::make_unique<Encryption>(absl::StrFormat("dns-tls-%d", index),
                                                       *thread.loop, options.encryption);
    }
    for (const SocketAddress& address : all) {
      if (status.ok()) status = Listen(thread, options, address);
    }
  });
  return status;
}

absl::Status Server::Listen(Thread& thread, const ServerOptions& options,
                            const SocketAddress& address) {
  const Transport stream = options.encryption.StreamTransportAt(address.port);
  std::optional<Socket> udp;
  if (!IsEncrypted(stream)) {
    ASSIGN_OR_RETURN(udp, TakeOrOpen(options, Transport::kUdp, address));
  }
  ASSIGN_OR_RETURN(Socket tcp, TakeOrOpen(options, stream, address));
  if (udp) {
    thread.listeners.push_back(
        std::make_unique<UdpListener>(thread.loop->uv(), *std::move(udp), *thread.handler));
  }
  TcpLimits limits = options.tcp;
  if (stream == Transport::kHttps) limits.idle_timeout = options.encryption.https_idle_timeout;
  auto listener = std::make_unique<TcpListener>(thread.loop->uv(), *thread.handler, limits, stream,
                                                thread.encryption.get());
  RETURN_IF_ERROR(listener->Listen(std::move(tcp)));
  thread.listeners.push_back(std::move(listener));
  return absl::OkStatus();
}

std::vector<SocketAddress> Server::addresses(Transport transport) const {
  const MutexLock lock(mutex_);
  std::vector<SocketAddress> found = addresses_;
  std::erase_if(found, [&](const SocketAddress& address) {
    return std::ranges::count(TransportsAt(later_options_, address), transport) == 0;
  });
  return found;
}

void Server::SetTrustedProxies(const std::vector<Cidr>& proxies) {
  for (const std::unique_ptr<Thread>& thread : threads_) {
    if (thread->encryption == nullptr) continue;
    thread->loop->PostAndWait([&] { thread->encryption->SetTrustedProxies(proxies); });
  }
}

absl::Status Server::AddAddress(const SocketAddress& address) {
  const ServerOptions& options = later_options_;
  RETURN_IF_ERROR(CheckNobodyListens(options, address));
  const MutexLock lock(mutex_);
  for (const std::unique_ptr<Thread>& thread : threads_) {
    absl::Status status;
    thread->loop->PostAndWait([&] { status = Listen(*thread, options, address); });
    RETURN_IF_ERROR(status);
  }
  addresses_.push_back(address);
  return absl::OkStatus();
}

Server::~Server() {
  // The first thread may host the resolver.
  for (size_t i = threads_.size(); i > 0; --i) {
    const std::unique_ptr<Thread>& thread = threads_[i - 1];
    std::promise<void> closed;
    thread->loop->Post([&] {
      if (!thread->handler) {
        closed.set_value();
        return;
      }
      // The handler first: answers that it still gives go out through the listeners.
      thread->handler->Close([&] { closed.set_value(); });
    });
    closed.get_future().wait();
    thread->loop->PostAndWait([&] {
      thread->listeners.clear();
      thread->encryption.reset();
      thread->handler.reset();
    });
    thread->loop->Stop();
  }
}

std::vector<Server::UdpSocket> Server::ListUdpSockets() const {
  std::vector<UdpSocket> sockets;
  const MutexLock lock(mutex_);
  for (const std::unique_ptr<Thread>& thread : threads_) {
    for (const auto& listener : thread->listeners) {
      if (listener->transport() != Transport::kUdp) continue;
      sockets.push_back({listener->descriptor(), listener->LocalAddress()});
    }
  }
  return sockets;
}

void Server::HandOver(HandedSockets& sockets) {
  const MutexLock lock(mutex_);
  for (const std::unique_ptr<Thread>& thread : threads_) {
    for (const auto& listener : thread->listeners) sockets.Add(listener->descriptor());
  }
}

void Server::Drain(absl::Duration wait_max, const std::function<void()>& meanwhile) {
  const MonotonicTime deadline = MonotonicTime::Now() + wait_max;
  while (!StopReading() && MonotonicTime::Now() < deadline) {
    if (meanwhile != nullptr) meanwhile();
    absl::SleepFor(kDrainInterval);
  }
}

std::vector<Loop*> Server::loops() const {
  std::vector<Loop*> loops;
  for (const std::unique_ptr<Thread>& thread : threads_) {
    if (thread->encryption != nullptr) loops.insert(loops.begin(), &thread->encryption->loop());
    loops.push_back(thread->loop.get());
  }
  return loops;
}

bool Server::StopReading() {
  bool is_done = true;
  for (const std::unique_ptr<Thread>& thread : threads_) {
    thread->loop->PostAndWait([&] {
      for (const auto& listener : thread->listeners) {
        if (!listener->Drain()) is_done = false;
      }
      if (thread->handler->HasPendingQueries()) is_done = false;
    });
  }
  return is_done;
}

void Server::ForEachThread(const std::function<void(ThreadHandler&, int thread)>& work) {
  for (size_t i = 0; i < threads_.size(); ++i) {
    Thread& thread = *threads_[i];
    thread.loop->PostAndWait([&] { work(*thread.handler, static_cast<int>(i)); });
  }
}

void Server::RunOnThread(size_t index, const std::function<void(const Thread&)>& work) {
  const Thread& thread = *threads_[index % threads_.size()];
  thread.loop->PostAndWait([&] { work(thread); });
}

void Server::ReadCounters(const CounterReader& reader) {
  const MutexLock lock(mutex_);
  for (const std::unique_ptr<Thread>& thread : threads_) {
    for (const auto& listener : thread->listeners) listener->ReportCounters(reader);
  }
}

uint64_t Server::QueuedHandshakeBytes() const {
  uint64_t bytes = 0;
  for (const std::unique_ptr<Thread>& thread : threads_) {
    if (thread->encryption != nullptr) bytes += thread->encryption->queued_bytes();
  }
  return bytes;
}

}  // namespace pharos::dns
