#include "cluster/peer/relay_link.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/memory/wait_for_room.h"
#include "base/octets.h"

namespace pharos::cluster {
namespace {

// Neither begins TLS or HTTP/2.
constexpr char kPlainLinkByte = 'R', kTlsLinkByte = 'S';
constexpr size_t kFrameHeaderBytes = 22;
// Silence is counted in ticks, so that a stall of this loop is not blamed on the peer.
constexpr absl::Duration kClientLinkTick = absl::Seconds(1), kServerLinkTick = absl::Seconds(5);
constexpr int kPingTicks = 2, kSilentTicksMax = 4, kConnectTicksMax = 2;
// A server reads nothing more from a client that leaves this much unread.
constexpr size_t kUnreadBytesMax = size_t{1} << 20;
constexpr size_t kKeptBufferBytes = 4096;

absl::Status LinkError(int error) {
  return absl::UnavailableError(std::generic_category().message(error));
}

void StoreLinkNumber(uint8_t* at, uint64_t value) {
  StoreU32(at, static_cast<uint32_t>(value >> 32));
  StoreU32(at + 4, static_cast<uint32_t>(value));
}

uint64_t LoadLinkNumber(const uint8_t* at) {
  return (uint64_t{LoadU32(at)} << 32) | LoadU32(at + 4);
}

void ReleaseIfEmpty(std::string& buffer) {
  if (buffer.empty() && buffer.capacity() > kKeptBufferBytes) std::string().swap(buffer);
}

}  // namespace

bool BeginsRelayLink(uint8_t first_byte) {
  return first_byte == kPlainLinkByte || first_byte == kTlsLinkByte;
}

RelayLink::RelayLink(Loop& loop, Listener& listener, std::string host, absl::Duration tick)
    : loop_(loop), listener_(listener), buffers_(std::move(host)), ticker_(loop.uv()) {
  flush_.Init(this, uv_idle_init, loop.uv());
  ticker_.Every(tick, [this] { Tick(); });
}

std::unique_ptr<RelayLink> RelayLink::Connect(Loop& loop, Listener& listener,
                                              const std::string& address, const PeerTls& tls,
                                              const std::string& datacenter) {
  const absl::StatusOr<SocketAddress> server = ParseSocketAddress(address, 0);
  std::unique_ptr<RelayLink> link(
      new RelayLink(loop, listener, server.ok() ? server->ip.ToString() : "", kClientLinkTick));
  link->is_client_ = true;
  if (!server.ok()) {
    link->Fail(server.status());
    return link;
  }
  sockaddr_storage storage{};
  const socklen_t size = server->ToSockaddr(storage);
  Socket made(socket(storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (made.fd() < 0 || (connect(made.fd(), reinterpret_cast<sockaddr*>(&storage), size) != 0 &&
                        errno != EINPROGRESS)) {
    link->Fail(LinkError(errno));
  } else if (!tls.connects_by_tls()) {
    link->Begin(std::move(made), nullptr);
  } else if (SSL* const ssl = PeerClientSsl(tls, {.datacenter = datacenter})()) {
    link->Begin(std::move(made), ssl);
  } else {
    link->Fail(absl::UnavailableError("this agent's TLS files cannot be used"));
  }
  return link;
}

std::unique_ptr<RelayLink> RelayLink::Accept(Loop& loop, Listener& listener, Socket socket,
                                             const PeerTls& tls) {
  sockaddr_storage from{};
  socklen_t size = sizeof from;
  const bool has_peer = getpeername(socket.fd(), reinterpret_cast<sockaddr*>(&from), &size) == 0;
  std::unique_ptr<RelayLink> link(
      new RelayLink(loop, listener, has_peer ? SocketAddress::FromSockaddr(from).ip.ToString() : "",
                    kServerLinkTick));
  link->is_connected_ = true;
  char first = 0;
  if (!has_peer || recv(socket.fd(), &first, 1, 0) != 1) {
    link->Fail(LinkError(ECONNRESET));
  } else if (first == kPlainLinkByte) {
    link->Begin(std::move(socket), nullptr);
  } else if (SSL* const ssl = NewPeerServerSsl(tls)) {
    SSL_set_accept_state(ssl);
    link->Begin(std::move(socket), ssl);
  } else {
    link->Fail(absl::UnavailableError("this server has no usable certificate"));
  }
  return link;
}

void RelayLink::Begin(Socket socket, SSL* tls) {
  socket_ = std::move(socket);
  tls_.reset(tls);
  const int on = 1, unsent_bytes = kRelayFrameBytesMax;
  setsockopt(socket_.fd(), IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  // What waits in the kernel delays every later frame.
  setsockopt(socket_.fd(), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &unsent_bytes, sizeof unsent_bytes);
  if (tls != nullptr) {
    SSL_set_fd(tls, socket_.fd());
    SSL_set_read_ahead(tls, 1);
    SSL_set_mode(tls, SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER |
                          SSL_MODE_RELEASE_BUFFERS);
  }
  poll_.Init(this, uv_poll_init, loop_.uv(), socket_.fd());
  Watch();
}

bool RelayLink::has_certificate() const {
  return tls_ != nullptr && SSL_get0_peer_certificate(tls_.get()) != nullptr &&
         SSL_get_verify_result(tls_.get()) == X509_V_OK;
}

void RelayLink::Send(const RelayFrame& frame) {
  if (failure_) return;
  CHECK(frame.data.size() <= kRelayFrameBytesMax);
  std::array<uint8_t, kFrameHeaderBytes> header{};
  StoreU32(header.data(), static_cast<uint32_t>(frame.data.size()));
  header[4] = static_cast<uint8_t>(frame.type);
  header[5] = frame.flags;
  StoreLinkNumber(&header[6], frame.call);
  StoreLinkNumber(&header[14], frame.number);
  output_.append(AsText(header)).append(frame.data);
  FlushSoon();
}

void RelayLink::WhenWritable(uint64_t call) {
  writers_.push_back(call);
  FlushSoon();
}

void RelayLink::Fail(absl::Status why) {
  if (!failure_) failure_ = std::move(why);
  FlushSoon();
}

void RelayLink::FlushSoon() {
  uv_idle_start(flush_.get(),
                [](uv_idle_t* idle) { static_cast<RelayLink*>(idle->data)->Flush(); });
}

void RelayLink::Watch() {
  const bool reads = is_connected_ && (is_client_ || output_.size() < kUnreadBytesMax);
  const int events = (reads ? UV_READABLE : 0) | (is_socket_full_ || !reads ? UV_WRITABLE : 0);
  if (std::exchange(watched_events_, events) == events) return;
  uv_poll_start(poll_.get(), events, [](uv_poll_t* poll, int error, int ready) {
    static_cast<RelayLink*>(poll->data)->OnEvents(error, ready);
  });
}

void RelayLink::OnEvents(int error, int events) {
  if (failure_) return;
  if (error != 0) {
    int cause = 0;
    socklen_t size = sizeof cause;
    getsockopt(socket_.fd(), SOL_SOCKET, SO_ERROR, &cause, &size);
    // A reset shows that the connection was made, even if that has not been noticed yet.
    is_connected_ = is_connected_ || cause == ECONNRESET || cause == EPIPE;
    // Responses may have arrived before the error.
    if (is_greeted_) Read();
    return Fail(LinkError(cause == 0 ? ECONNRESET : cause));
  }
  if (!is_connected_) return FinishConnecting();
  if ((events & UV_WRITABLE) != 0) is_socket_full_ = false;
  // During the TLS handshake, reading and writing depend on each other.
  if ((events & UV_READABLE) != 0 || !is_greeted_) Read();
  if ((events & UV_WRITABLE) != 0 || !is_greeted_) FlushSoon();
}

void RelayLink::FinishConnecting() {
  is_connected_ = true;
  OfSocket(send(socket_.fd(), tls_ == nullptr ? &kPlainLinkByte : &kTlsLinkByte, 1, MSG_NOSIGNAL));
  FlushSoon();
}

size_t RelayLink::OfTls(int result) {
  if (result > 0) return static_cast<size_t>(result);
  const int error = SSL_get_error(tls_.get(), result);
  if (error == SSL_ERROR_WANT_WRITE) {
    is_socket_full_ = true;
    FlushSoon();
  } else if (error != SSL_ERROR_WANT_READ) {
    const char* const reason = ERR_reason_error_string(ERR_peek_last_error());
    Fail(absl::UnavailableError(reason == nullptr ? "closed by the peer" : reason));
  }
  ERR_clear_error();
  return 0;
}

size_t RelayLink::OfSocket(ssize_t result) {
  if (result > 0) return static_cast<size_t>(result);
  if (result == 0) {
    Fail(absl::UnavailableError("closed by the peer"));
  } else if (errno != EAGAIN && errno != EINTR) {
    Fail(LinkError(errno));
  }
  return 0;
}

void RelayLink::Read() {
  std::array<char, kRelayFrameBytesMax> buffer;
  do {
    if (tls_ != nullptr) ERR_clear_error();
    const size_t bytes = tls_ == nullptr
                             ? OfSocket(recv(socket_.fd(), buffer.data(), buffer.size(), 0))
                             : OfTls(SSL_read(tls_.get(), buffer.data(), buffer.size()));
    if (bytes == 0) break;
    input_.append(buffer.data(), bytes);
    TakeFrames();
    if (is_greeted_) silent_ticks_ = 0;
  } while (!failure_ && tls_ != nullptr && SSL_has_pending(tls_.get()) != 0);
  ReleaseIfEmpty(input_);
  buffers_.ForceResize(input_.capacity() + output_.capacity());
}

void RelayLink::TakeFrames() {
  std::string_view rest = input_;
  while (!failure_ && rest.size() >= kFrameHeaderBytes) {
    const uint8_t* const header = AsOctets(rest).data();
    const size_t size = LoadU32(header);
    const auto type = static_cast<RelayFrame::Type>(header[4]);
    if (size > kRelayFrameBytesMax || (!is_greeted_ && type != RelayFrame::Type::kHello))
      return Fail(absl::UnavailableError("the peer has sent an invalid frame"));
    if (rest.size() < kFrameHeaderBytes + size) break;
    if (!std::exchange(is_greeted_, true)) FlushSoon();
    // The answer to a ping may wait behind a large request, so each of its pieces is answered too.
    if (type == RelayFrame::Type::kPing || (type == RelayFrame::Type::kPiece && !is_client_))
      Send({.type = RelayFrame::Type::kPong});
    listener_.OnFrame({.type = type,
                       .flags = header[5],
                       .call = LoadLinkNumber(header + 6),
                       .number = LoadLinkNumber(header + 14),
                       .data = rest.substr(kFrameHeaderBytes, size)});
    rest.remove_prefix(kFrameHeaderBytes + size);
  }
  input_.erase(0, input_.size() - rest.size());
}

void RelayLink::Flush() {
  while (!failure_ && is_greeted_ && output_.size() < kRelayPieceBytes && !writers_.empty()) {
    const uint64_t call = writers_.front();
    writers_.pop_front();
    listener_.OnWritable(call);
  }
  if (is_connected_) Write();
  uv_idle_stop(flush_.get());
  if (failure_) {
    poll_.Close();
    ticker_.Cancel();
    return listener_.OnClosed(absl::Status(*failure_));
  }
  if (is_greeted_ && !is_socket_full_ && !writers_.empty()) FlushSoon();
  if (writers_.empty()) ReleaseIfEmpty(output_);
  buffers_.ForceResize(input_.capacity() + output_.capacity());
  Watch();
}

void RelayLink::Write() {
  std::string_view rest = output_;
  while (!failure_ && !is_socket_full_ && !rest.empty()) {
    if (tls_ != nullptr) ERR_clear_error();
    const size_t bytes =
        tls_ == nullptr ? OfSocket(send(socket_.fd(), rest.data(), rest.size(), MSG_NOSIGNAL))
                        : OfTls(SSL_write(tls_.get(), rest.data(), static_cast<int>(rest.size())));
    if (tls_ == nullptr && bytes < rest.size()) is_socket_full_ = true;
    if (bytes == 0) break;
    rest.remove_prefix(bytes);
  }
  output_.erase(0, output_.size() - rest.size());
}

void RelayLink::Tick() {
  const int ticks_max = is_connected_ ? kSilentTicksMax : kConnectTicksMax;
  if (++silent_ticks_ >= ticks_max) return Fail(absl::DeadlineExceededError("timed out"));
  if (is_greeted_ && silent_ticks_ == kPingTicks) Send({.type = RelayFrame::Type::kPing});
}

void AwaitShare(const std::shared_ptr<LoopMailbox>& mailbox, const std::string& client,
                size_t bytes, std::function<void(MemoryBudget::Granted)> done) {
  auto share = std::make_shared<MemoryShare>(client);
  if (share->TryResize(bytes)) return done(std::move(share));
  WaitForRoom(mailbox, share, bytes, [share, done = std::move(done)](const absl::Status& room) {
    room.ok() ? done(share) : done(room);
  });
}

}  // namespace pharos::cluster
