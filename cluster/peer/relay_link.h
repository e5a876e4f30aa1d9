// A connection to the server port that carries relayed HTTP requests, many at a time. Each end
// belongs to one event loop, so a request passes through no other thread
// (docs/decisions/0068-relayed-requests.md).
//
// The client sends one byte that says whether TLS follows. Then both ends send frames: the size of
// the data (4 bytes), the type (1), flags (1), the call (8), a number (8), and the data.
#pragma once

#include <openssl/ssl.h>

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "base/memory/memory_budget.h"
#include "base/owned.h"
#include "base/sockets/socket.h"
#include "base/threads/loop.h"
#include "base/threads/loop_mailbox.h"
#include "cluster/peer/peer_tls.h"

namespace pharos::cluster {

// A request or a body up to this size needs no frames of its own.
inline constexpr size_t kRelayPieceBytes = size_t{64} << 10;
inline constexpr size_t kRelayFrameBytesMax = 2 * kRelayPieceBytes;

struct RelayFrame {
  // A receiver ignores types that it does not know.
  enum class Type : uint8_t {
    kHello = 1,  // The client's has GossipKeys::Text, and is repeated when that changes.
    kPing = 2,
    kPong = 3,
    kRequest = 4,   // `number` is the size of an HttpRequest; `data` is all of it, or empty.
    kResponse = 5,  // `data` is an HttpResponse. With kHasBody, `number` is the size of its body.
    kMore = 6,      // The receiver has room for `number` more bytes in pieces.
    kPiece = 7,     // Of the HttpRequest, or of the response's body.
    kEnd = 8,       // `number` is a status code, and `data` its message. From a client: cancel.
  };
  // Flags of kRequest, kResponse and kEnd.
  static constexpr uint8_t kIsDirect = 1, kIsBlocking = 2;
  static constexpr uint8_t kHasBody = 1;
  static constexpr uint8_t kIsRefusal = 1;  // As in cluster/paths/refusal.h.
  static constexpr uint64_t kUnknownSize = UINT64_MAX;

  Type type;
  uint8_t flags = 0;
  uint64_t call = 0, number = 0;
  std::string_view data = {};
};

// Whether a connection to the server port that begins with this byte is a RelayLink.
bool BeginsRelayLink(uint8_t first_byte);

// All calls are on the loop's thread, and none calls the listener before it returns.
class RelayLink {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // The first frame is a kHello. The data is valid during the call.
    virtual void OnFrame(const RelayFrame& frame) = 0;
    // The turn that WhenWritable has asked for: it may send one frame with data.
    virtual void OnWritable(uint64_t call) = 0;
    // The last call, and the only one that may destroy the link. DeadlineExceeded: the peer was
    // silent.
    virtual void OnClosed(const absl::Status& why) = 0;
  };

  // `datacenter` is the server's; empty: this agent's.
  static std::unique_ptr<RelayLink> Connect(Loop& loop, Listener& listener,
                                            const std::string& address, const PeerTls& tls,
                                            const std::string& datacenter);
  // Takes a connection whose first byte has arrived. The listener must check each request with a
  // PeerGate.
  static std::unique_ptr<RelayLink> Accept(Loop& loop, Listener& listener, Socket socket,
                                           const PeerTls& tls);
  RelayLink(const RelayLink&) = delete;
  RelayLink& operator=(const RelayLink&) = delete;

  void Send(const RelayFrame& frame);
  // Calls take turns, so a large body delays no other call, and little waits to be sent.
  void WhenWritable(uint64_t call);
  void Fail(absl::Status why);

  bool is_connected() const { return is_connected_; }  // By TCP.
  bool is_greeted() const { return is_greeted_; }
  bool is_over_tls() const { return tls_ != nullptr; }
  // Whether the peer has shown a certificate that OpenSSL has verified.
  bool has_certificate() const;
  // The peer's IP address.
  const std::string& host() const { return buffers_.client(); }

 private:
  RelayLink(Loop& loop, Listener& listener, std::string host, absl::Duration tick);

  void Begin(Socket socket, SSL* tls);
  void OnEvents(int error, int events);
  void FinishConnecting();
  void Read();
  void TakeFrames();
  void FlushSoon();
  void Flush();
  void Write();
  // Turns the result of a TLS operation into a number of bytes, which is 0 if it must wait.
  size_t OfTls(int result);
  size_t OfSocket(ssize_t result);
  void Watch();
  void Tick();

  Loop& loop_;
  Listener& listener_;
  MemoryShare buffers_;
  Socket socket_;
  OwnedPtr<SSL, SSL_free> tls_;
  UvHandle<uv_poll_t> poll_;
  UvHandle<uv_idle_t> flush_;  // So that one system call sends the frames of a turn of the loop.
  LoopTimer ticker_;
  std::string input_, output_;
  std::deque<uint64_t> writers_;
  std::optional<absl::Status> failure_;
  int watched_events_ = 0, silent_ticks_ = 0;
  bool is_client_ = false, is_connected_ = false, is_greeted_ = false, is_socket_full_ = false;
};

// The memory that a hop needs for a request of `bytes`, which it holds in two forms.
inline size_t RelayedRequestBytes(size_t bytes) { return 2 * bytes + 2048; }
// Blocking queries count as one client of the memory budget. They wait for minutes, and must leave
// room for the other requests of their senders, such as the renewal of a lock.
inline constexpr const char* kBlockingQueriesClient = "blocking queries";

// As MemoryBudget::Wait, but `done` is called at once or through the mailbox.
void AwaitShare(const std::shared_ptr<LoopMailbox>& mailbox, const std::string& client,
                size_t bytes, std::function<void(MemoryBudget::Granted)> done);

}  // namespace pharos::cluster
