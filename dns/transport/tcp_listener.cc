#include "dns/transport/tcp_listener.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <algorithm>
#include <deque>
#include <utility>

#include "absl/strings/str_format.h"
#include "base/check.h"
#include "base/status_macros.h"
#include "base/threads/uv_handle.h"
#include "dns/transport/encryption.h"
#include "dns/transport/framing.h"
#include "dns/wire/types.h"

namespace pharos::dns {
namespace {

constexpr int kBacklog = 1024;
// Of answers that come in many messages, what is made ahead of the client. With one more message it
// stays below TcpLimits::unsent_octets_max, so that further queries are read meanwhile.
constexpr size_t kStreamedOctets = size_t{32} * 1024;
// The kernel would queue megabytes for a client that does not read, and a cgroup counts them.
constexpr int kKernelUnsentBytes = 128 * 1024;
// Estimates of a connection's memory without its buffers.
constexpr size_t kConnectionBytes = 1024;
constexpr size_t kTlsConnectionBytes = size_t{48} * 1024;
constexpr size_t kHandshakeBytes = size_t{96} * 1024;
// A zone transfer whose client reads nothing is closed after this many idle timeouts.
constexpr int kStalledTransferTimeouts = 6;
constexpr size_t kReadBufferOctets = size_t{64} * 1024;
// Of input that waits to be handled: more than the longest message.
constexpr size_t kWaitingInputOctetsMax = size_t{128} * 1024;
constexpr absl::Duration kLingerTimeout = absl::Seconds(2);
// A client sends its first query as soon as it has connected.
constexpr uint64_t kFirstQueryMs = 1000;
constexpr absl::Duration kSweepIntervalMin = absl::Milliseconds(10);
constexpr absl::Duration kSweepIntervalMax = absl::Milliseconds(500);

uv_buf_t BufferToSend(std::string_view octets) {
  return uv_buf_init(const_cast<char*>(octets.data()), static_cast<unsigned>(octets.size()));
}

}  // namespace

// Deleted by libuv's close callback, so that callbacks under way still find it.
struct TcpListener::Connection {
  uv_tcp_t handle{};
  TcpListener* listener = nullptr;
  uint64_t id = 0;
  SocketAddress client;
  uint64_t active_at_ms = 0;  // By the loop's clock: when something last came or left.
  std::list<Connection*>::iterator position;  // In by_activity_.
  uint64_t deadline_ms = 0;                   // If it is in with_deadline_.
  std::unique_ptr<Framing> framing;           // Null until the handshake is done.
  std::unique_ptr<TlsStream> tls;
  // Shared with the thread for handshakes, and has `tls` meanwhile.
  std::shared_ptr<HandshakeStep> step;
  std::string input;         // What has come and is not handled yet.
  std::string output;        // Framed answers that are not handed to the kernel yet.
  size_t unsent_octets = 0;  // Handed to libuv, and not yet to the kernel.
  size_t in_flight = 0;      // Queries whose answer did not come at once.
  std::deque<std::unique_ptr<MessageSource>>
      streams;  // Answers of theirs; the first is being sent.
  // The largest read and write. OpenSSL's buffers keep these sizes.
  size_t tls_read_bytes = 0, tls_write_bytes = 0;
  size_t held_bytes = 0;  // As recorded in memory_.
  bool has_asked = false;
  bool reading = false;
  bool client_done = false;      // It will send no more.
  bool at_end_of_input = false;  // It has shut down its side of the socket.
  bool lingering = false;
  bool closing = false;
  bool counted = false;   // In clients_.
  bool handling = false;  // HandleInput is at work; answers that come meanwhile only queue.

  bool IsIdle() const { return in_flight == 0 && unsent_octets == 0 && output.empty(); }
  size_t BufferBytes() const {
    const size_t bytes = input.capacity() + output.capacity() + unsent_octets;
    if (tls == nullptr || framing == nullptr) return bytes;
    return bytes + tls_read_bytes + tls_write_bytes + framing->held_bytes();
  }
  uv_stream_t* stream() { return reinterpret_cast<uv_stream_t*>(&handle); }
};

struct TcpListener::PendingWrite {
  uv_write_t request{};
  std::string octets;
};

TcpListener::TcpListener(uv_loop_t* loop, QueryHandler& handler, const TcpLimits& limits,
                         Transport transport, Encryption* encryption)
    : loop_(loop),
      handler_(handler),
      limits_(limits),
      encryption_(IsEncrypted(transport) ? encryption : nullptr),
      sweep_(loop),
      memory_(limits.budget != nullptr ? *limits.budget : MemoryBudget::Shared()),
      read_buffer_(kReadBufferOctets),
      reply_buffer_(kMessageOctetsMax) {
  counters_.transport = transport;
}

TcpListener::~TcpListener() {
  std::vector<Connection*> open;
  for (const auto& [id, connection] : connections_) open.push_back(connection);
  for (Connection* connection : open) Close(*connection);
}

absl::Status TcpListener::Listen(Socket socket) {
  bound_ = BoundAddress(socket);
  // Accepted sockets inherit it.
  setsockopt(socket.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &kKernelUnsentBytes,
             sizeof kKernelUnsentBytes);
  const std::string name = "tcp " + bound_.ToString();
  RETURN_IF_ERROR(StartListening(socket, name, kBacklog));
  acceptor_.emplace(loop_, std::move(socket), name, kBacklog,
                    std::bind_front(&TcpListener::Accept, this));
  return absl::OkStatus();
}

int TcpListener::descriptor() const { return acceptor_ ? acceptor_->fd() : -1; }

bool TcpListener::Drain() {
  const MonotonicTime now = MonotonicTime::Now();
  if (acceptor_) reads_until_ = now + kDrainReadsMax;
  acceptor_.reset();
  const std::vector<Connection*> open(by_activity_.begin(), by_activity_.end());
  for (Connection* connection : open) {
    if (!IsInUse(*connection)) {
      Close(*connection);
    } else if (now >= reads_until_ && connection->in_flight > 0 && connection->input.empty()) {
      connection->client_done = true;
      Update(*connection);
    }
  }
  return connections_.empty();
}

bool TcpListener::IsInUse(const Connection& connection) const {
  if (!connection.IsIdle() || !connection.input.empty() || connection.step != nullptr) return true;
  if (!connection.has_asked && uv_now(loop_) - connection.active_at_ms < kFirstQueryMs) return true;
  uv_os_fd_t fd = -1;
  uv_fileno(reinterpret_cast<const uv_handle_t*>(&connection.handle), &fd);
  int unread = 0;
  return ioctl(fd, FIONREAD, &unread) == 0 && unread > 0;
}

void TcpListener::Accept(Socket socket, const sockaddr_storage& peer) {
  if (connections_.size() >= limits_.connections_max) CloseLongestIdle();
  auto* connection = new Connection;
  connection->listener = this;
  connection->id = ++last_id_;
  CHECK(uv_tcp_init(loop_, &connection->handle) == 0);
  connection->handle.data = connection;
  if (!std::exchange(is_sweeping_, true)) {
    // As often as the shortest time-out.
    sweep_.Every(std::clamp(IdleTimeoutAt(limits_, limits_.connections_max), kSweepIntervalMin,
                            kSweepIntervalMax),
                 [this] { Sweep(); });
  }
  connections_[connection->id] = connection;
  connection->position = by_activity_.insert(by_activity_.end(), connection);
  counters_.accepted.Add();
  counters_.open.Set(connections_.size());
  Touch(*connection);
  if (uv_tcp_open(&connection->handle, socket.fd()) != 0) return Close(*connection);
  socket.Release();
  uv_tcp_nodelay(&connection->handle, 1);
  connection->client = SocketAddress::FromSockaddr(peer);
  const bool room = MakeRoomFor(connection->client.ip);
  clients_.Add(connection->client.ip);
  connection->counted = true;
  if (!room) return Close(*connection);
  if (encryption_ == nullptr) {
    connection->framing = std::make_unique<LengthFraming>();
  } else {
    SetDeadline(*connection, encryption_->options().handshake_timeout);
  }
  Update(*connection);
}

bool TcpListener::IsTrustedProxy(const IpAddress& peer) const {
  return encryption_ != nullptr &&
         std::ranges::any_of(encryption_->options().trusted_proxies,
                             [&peer](const Cidr& proxy) { return proxy.Contains(peer); });
}

bool TcpListener::MakeRoomFor(const IpAddress& client) {
  const size_t most = limits_.connections_per_client_max;
  if (most == 0 || clients_.Of(client) < most) return true;
  if (transport() == Transport::kHttps && IsTrustedProxy(client)) return true;
  Connection* const longest = FindLongestIdle(&client);
  if (longest == nullptr) {
    counters_.refused_at_client_cap.Add();
    return false;
  }
  counters_.closed_at_client_cap.Add();
  Close(*longest);
  return true;
}

void TcpListener::Touch(Connection& connection) {
  connection.active_at_ms = uv_now(loop_);
  if (!connection.closing)
    by_activity_.splice(by_activity_.end(), by_activity_, connection.position);
}

void TcpListener::OnRead(Connection& connection, std::string_view data) {
  if (connection.lingering) return;
  if (connection.framing == nullptr) return ContinueHandshake(connection, data);
  if (connection.tls == nullptr) {
    connection.input.append(data);
  } else {
    connection.tls_read_bytes = std::max(connection.tls_read_bytes, data.size());
    if (!connection.tls->Receive(data, connection.input)) connection.client_done = true;
  }
  HandleInput(connection);
}

void TcpListener::OnEndOfInput(Connection& connection) {
  if (connection.lingering) return Close(connection);
  // One that has sent nothing is a load balancer's health check.
  if (connection.framing == nullptr && connection.tls != nullptr) counters_.handshakes_failed.Add();
  connection.client_done = connection.at_end_of_input = true;
  Update(connection);
}

void TcpListener::ContinueHandshake(Connection& connection, std::string_view data) {
  connection.step = std::make_shared<HandshakeStep>();
  connection.step->tls = std::move(connection.tls);
  connection.step->received = data;
  connection.tls_read_bytes = std::max(connection.tls_read_bytes, data.size());
  if (!encryption_->Run(connection.step, transport(),
                        [this, waiting = &connection] { OnHandshakeStep(*waiting); })) {
    counters_.handshakes_shed.Add();
    return Close(connection);
  }
  Update(connection);
}

void TcpListener::OnHandshakeStep(Connection& connection) {
  const std::shared_ptr<HandshakeStep> step = std::exchange(connection.step, nullptr);
  connection.tls = std::move(step->tls);
  connection.client_done = !step->open;
  Touch(connection);
  if (connection.tls != nullptr && connection.tls->handshake_done()) {
    (connection.tls->is_resumed() ? counters_.handshakes_resumed : counters_.handshakes_full).Add();
    with_deadline_.erase(&connection);
    const EncryptionOptions& options = encryption_->options();
    connection.framing =
        transport() == Transport::kTls
            ? std::make_unique<LengthFraming>()
            : options.make_https_framing(
                  connection.tls->protocol(),
                  {connection.client.ip, options.trusted_proxies, counters_.rejected_requests});
    connection.input = std::move(step->plain);
  } else if (!step->open) {
    counters_.handshakes_failed.Add();
  }
  HandleInput(connection);
}

void TcpListener::HandleInput(Connection& connection) {
  if (std::exchange(connection.handling, true)) return;
  // As long as the kernel takes the answers at once, there is room for more.
  bool handled = false;
  do {
    handled = HandleSome(connection);
    Write(connection);
  } while (handled && !connection.closing);
  connection.handling = false;
  Update(connection);
}

bool TcpListener::HandleSome(Connection& connection) {
  if (connection.framing == nullptr) return false;
  Framing& framing = *connection.framing;
  std::string_view rest = connection.input;
  ReplyPath path;
  path.listener = this;
  path.transport = transport();
  path.connection_id = connection.id;
  const SocketAddress peer =
      IsTrustedProxy(connection.client.ip) ? SocketAddress{kUnknownClient} : connection.client;
  bool in_batch = false;
  while (connection.in_flight < limits_.queries_in_flight_max &&
         connection.unsent_octets + connection.output.size() < limits_.unsent_octets_max) {
    const std::optional<FramedQuery> query = framing.Next(rest, connection.output);
    if (!query) break;
    if (!std::exchange(in_batch, true)) {
      handler_.BeginBatch();
      connection.has_asked = true;
      Touch(connection);
      path.idle_timeout = IdleTimeoutAt(limits_, connections_.size());
    }
    counters_.received.Add();
    path.request_id = query->request_id;
    path.client = query->client ? SocketAddress{*query->client} : peer;
    const std::optional<size_t> reply = handler_.Handle(query->message, path, reply_buffer_);
    if (reply) {
      framing.Respond(path.request_id, Octets(reply_buffer_).first(*reply), connection.output);
    } else {
      ++connection.in_flight;
    }
  }
  if (in_batch) handler_.EndBatch();
  const size_t used = connection.input.size() - rest.size();
  connection.input.erase(0, used);
  return in_batch || used > 0;
}

void TcpListener::Send(const ReplyPath& path, Octets message) {
  const auto found = connections_.find(path.connection_id);
  if (found == connections_.end()) return;  // The client has left.
  Connection& connection = *found->second;
  if (connection.in_flight > 0) --connection.in_flight;
  connection.framing->Respond(path.request_id, message, connection.output);
  Touch(connection);
  // Input that waited for room in flight goes on.
  HandleInput(connection);
}

void TcpListener::Stream(const ReplyPath& path, std::unique_ptr<MessageSource> source) {
  const auto found = connections_.find(path.connection_id);
  if (found == connections_.end()) return;
  // Called by the handler; what comes after that takes the first messages.
  found->second->streams.push_back(std::move(source));
}

void TcpListener::FillFromStreams(Connection& connection) {
  if (connection.closing) return;
  std::vector<uint8_t> message;
  while (!connection.streams.empty() &&
         connection.unsent_octets + connection.output.size() < kStreamedOctets) {
    const bool more = connection.streams.front()->Next(message);
    connection.framing->Respond(0, message, connection.output);
    if (more) continue;
    connection.streams.pop_front();
    if (connection.in_flight > 0) --connection.in_flight;
  }
}

void TcpListener::Write(Connection& connection) {
  if (connection.closing || connection.lingering) return;
  FillFromStreams(connection);
  WriteToSocket(connection, TakeOutput(connection));
}

std::string_view TcpListener::TakeOutput(Connection& connection) {
  if (connection.framing != nullptr) connection.framing->Flush(connection.output);
  if (connection.tls == nullptr) {
    socket_buffer_ = connection.output;
  } else {
    // All answers of a batch share their TLS records.
    connection.tls->Send(connection.output);
    connection.tls->TakeOutput(socket_buffer_);
    connection.tls_write_bytes = std::max(connection.tls_write_bytes, socket_buffer_.size());
  }
  connection.output.clear();
  return socket_buffer_;
}

void TcpListener::WriteToSocket(Connection& connection, std::string_view octets) {
  if (octets.empty()) return;
  uv_stream_t* const stream = connection.stream();
  // A long answer is written by libuv, which comes back in another turn of the loop: however fast
  // the client reads, others have theirs in between.
  if (connection.unsent_octets == 0 && connection.streams.empty()) {
    const uv_buf_t buffer = BufferToSend(octets);
    const int written = uv_try_write(stream, &buffer, 1);
    if (written > 0) octets.remove_prefix(static_cast<size_t>(written));
    if (octets.empty()) return;
    connection.output.shrink_to_fit();  // The client is slow, so the buffer is not needed soon.
  }
  auto* pending = new PendingWrite;
  pending->octets = octets;
  connection.unsent_octets += octets.size();
  pending->request.data = pending;
  const uv_buf_t buffer = BufferToSend(pending->octets);
  const int error =
      uv_write(&pending->request, stream, &buffer, 1, [](uv_write_t* request, int status) {
        const std::unique_ptr<PendingWrite> done(static_cast<PendingWrite*>(request->data));
        auto* owner = static_cast<Connection*>(request->handle->data);
        if (owner->closing) return;
        if (status != 0) {
          owner->listener->Close(*owner);
        } else {
          owner->listener->OnWritten(*owner, done->octets.size());
        }
      });
  if (error != 0) {
    delete pending;
    Close(connection);
  }
}

void TcpListener::OnWritten(Connection& connection, size_t octets) {
  connection.unsent_octets -= octets;
  Touch(connection);
  HandleInput(connection);
}

void TcpListener::Update(Connection& connection) {
  if (!connection.closing) Account(connection);
  if (connection.closing) return;
  if (connection.framing != nullptr && connection.framing->ended()) connection.client_done = true;
  if (connection.client_done && connection.in_flight == 0 && connection.unsent_octets == 0) {
    const bool lingers = connection.tls != nullptr && !connection.at_end_of_input;
    return lingers ? Linger(connection) : Close(connection);
  }
  SetReading(connection, !connection.client_done && connection.step == nullptr &&
                             connection.in_flight < limits_.queries_in_flight_max &&
                             connection.unsent_octets < limits_.unsent_octets_max &&
                             connection.input.size() < kWaitingInputOctetsMax);
}

void TcpListener::Account(Connection& connection) {
  size_t bytes = kConnectionBytes + connection.BufferBytes();
  if (encryption_ != nullptr) {
    if (connection.framing != nullptr) {
      bytes += kTlsConnectionBytes;
    } else if (connection.tls_read_bytes > 0) {
      bytes += kHandshakeBytes;
    }
  }
  if (bytes == connection.held_bytes) return;
  memory_.Change(std::exchange(connection.held_bytes, bytes), bytes);
  while (!memory_.Cover() && CloseCostliest()) counters_.closed_for_memory.Add();
}

bool TcpListener::CloseCostliest() {
  const uint64_t now_ms = uv_now(loop_);
  const auto cost = [now_ms](const Connection* each) -> uint64_t {
    if (each->handling) return 0;  // Its buffers are in use further up the stack.
    const bool awaits_answer = each->in_flight > 0 && each->unsent_octets == 0;
    const uint64_t silent_ms = awaits_answer ? 0 : now_ms - each->active_at_ms;
    return (kConnectionBytes + each->BufferBytes()) * (silent_ms + 1);
  };
  const auto costliest = std::ranges::max_element(by_activity_, {}, cost);
  if (costliest == by_activity_.end() || (*costliest)->handling) return false;
  Close(**costliest);
  return true;
}

void TcpListener::SetReading(Connection& connection, bool reads) {
  if (std::exchange(connection.reading, reads) == reads) return;
  uv_stream_t* const stream = connection.stream();
  if (!reads) {
    uv_read_stop(stream);
    return;
  }
  uv_read_start(
      stream,
      [](uv_handle_t* handle, size_t, uv_buf_t* buffer) {
        auto& octets = static_cast<Connection*>(handle->data)->listener->read_buffer_;
        *buffer = uv_buf_init(reinterpret_cast<char*>(octets.data()),
                              static_cast<unsigned>(octets.size()));
      },
      [](uv_stream_t* from, ssize_t count, const uv_buf_t* buffer) {
        auto* owner = static_cast<Connection*>(from->data);
        if (count > 0) {
          owner->listener->OnRead(*owner, {buffer->base, static_cast<size_t>(count)});
        } else if (count == UV_EOF) {
          owner->listener->OnEndOfInput(*owner);
        } else if (count < 0) {
          owner->listener->Close(*owner);
        }
      });
}

void TcpListener::SayGoodbye(Connection& connection) {
  if (connection.tls == nullptr || connection.framing == nullptr || connection.lingering ||
      connection.unsent_octets > 0) {
    return;
  }
  connection.framing->SayGoodbye(connection.output);
  connection.tls->Send(std::exchange(connection.output, {}));
  connection.tls->Shutdown();
  const std::string last = connection.tls->TakeOutput();
  const uv_buf_t buffer = BufferToSend(last);
  uv_try_write(connection.stream(), &buffer, 1);
}

void TcpListener::Linger(Connection& connection) {
  if (connection.lingering) return;
  SayGoodbye(connection);
  connection.lingering = true;
  uv_os_fd_t fd = -1;
  uv_fileno(reinterpret_cast<const uv_handle_t*>(&connection.handle), &fd);
  shutdown(fd, SHUT_WR);
  SetDeadline(connection, kLingerTimeout);
  SetReading(connection, true);
}

void TcpListener::SetDeadline(Connection& connection, absl::Duration after) {
  connection.deadline_ms = uv_now(loop_) + static_cast<uint64_t>(absl::ToInt64Milliseconds(after));
  with_deadline_.insert(&connection);
}

void TcpListener::Close(Connection& connection) {
  if (connection.closing) return;
  SayGoodbye(connection);
  connection.closing = true;
  if (connection.step != nullptr) connection.step->abandoned = true;
  with_deadline_.erase(&connection);
  connections_.erase(connection.id);
  by_activity_.erase(connection.position);
  if (connection.counted) clients_.Remove(connection.client.ip);
  counters_.open.Set(connections_.size());
  memory_.Change(connection.held_bytes, 0);
  // The rest is freed only after this turn of the loop, in which many connections may be closed.
  if (!connection.handling) std::string().swap(connection.input);
  CloseAndDelete<Connection>(&connection.handle);
}

TcpListener::Connection* TcpListener::FindLongestIdle(const IpAddress* client) {
  const auto found =
      std::find_if(by_activity_.begin(), by_activity_.end(), [client](const Connection* each) {
        // One that is not counted yet is the one that room is made for.
        return each->counted && each->IsIdle() && (client == nullptr || each->client.ip == *client);
      });
  return found == by_activity_.end() ? nullptr : *found;
}

void TcpListener::CloseLongestIdle() {
  if (by_activity_.empty()) return;
  Connection* longest = FindLongestIdle(nullptr);
  // All are at work: the one that nothing happened on for longest has the least to lose.
  if (longest == nullptr) longest = by_activity_.front();
  counters_.closed_at_cap.Add();
  Close(*longest);
}

void TcpListener::CloseOverdue() {
  std::vector<Connection*> overdue;
  for (Connection* connection : with_deadline_) {
    if (uv_now(loop_) >= connection->deadline_ms) overdue.push_back(connection);
  }
  for (Connection* connection : overdue) {
    if (!connection->lingering) counters_.handshakes_timed_out.Add();
    Close(*connection);
  }
}

void TcpListener::Sweep() {
  memory_.Trim();
  is_sweeping_ = !connections_.empty();
  if (!is_sweeping_) return sweep_.Cancel();
  CloseOverdue();
  const uint64_t now_ms = uv_now(loop_);
  const absl::Duration whole = limits_.idle_timeout;
  std::vector<Connection*> ended;
  for (Connection* connection : by_activity_) {
    const auto silent = absl::Milliseconds(static_cast<int64_t>(now_ms - connection->active_at_ms));
    if (silent < IdleTimeoutAt(limits_, connections_.size() - ended.size())) break;
    // Who waits for our answer is not idle (RFC 7766 section 6.2.3), and what is being sent gets
    // all the time there is.
    const bool is_stalled =
        connection->unsent_octets > 0 && silent >= kStalledTransferTimeouts * whole;
    if (connection->lingering || (connection->in_flight > 0 && !is_stalled) ||
        (silent < whole && !connection->IsIdle()))
      continue;
    (silent < whole ? counters_.closed_under_pressure : counters_.closed_idle).Add();
    ended.push_back(connection);
  }
  const bool is_crowded = IdleTimeoutAt(limits_, connections_.size()) < whole;
  for (Connection* connection : ended) {
    // A client replies to close_notify, and would get a reset from a closed socket.
    if (connection->tls != nullptr && connection->IsIdle() && !is_crowded) {
      connection->client_done = true;
      Linger(*connection);
    } else {
      Close(*connection);
    }
  }
}

}  // namespace pharos::dns
