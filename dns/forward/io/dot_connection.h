// One upstream by DNS over TLS (RFC 7858): a connection that is opened when there is something to
// ask, carries any number of queries at a time (RFC 7766 section 6.2.1.1), and is kept for a while
// after the last. On its loop's thread, as everything here.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/counter.h"
#include "base/octets.h"
#include "base/threads/loop.h"
#include "base/times.h"
#include "dns/forward/upstreams/upstream.h"
#include "net/tls/tls_client.h"

namespace pharos::dns {

struct DotCounters {
  Counter connections;  // Opened.
  Counter failures;     // That broke, or were not to be had.
  Counter open;         // As it stands now.
};

class DotConnection {
 public:
  // To the end of the handshake.
  static constexpr absl::Duration kConnectPatience = absl::Seconds(5);
  // Connections in a row that were made and broke without a single reply; then what is under way
  // fails.
  static constexpr int kUselessMax = 3;
  // Queries in flight; one more fails. The forwarder's own limit comes first, so that unanswered
  // queries do not block others.
  static constexpr size_t kPendingMax = 60'000;

  // May send from within a call, but must not destroy the connection. Send and Open never call it.
  class Owner {
   public:
    // `overtook`: the reply came before that to an earlier query.
    virtual void OnReply(DotConnection& from, uint64_t exchange, MutableOctets message,
                         bool overtook) = 0;
    // The connection is closed. There are no exchanges if none waited for its handshake.
    virtual void OnFailure(DotConnection& from, std::span<const uint64_t> exchanges,
                           const std::string& why) = 0;
    // After each read, which may have ended the handshake or the last query.
    virtual void OnProgress() = 0;
    virtual MutableOctets ReadBuffer() = 0;

   protected:
    ~Owner() = default;
  };

  // All but the upstream is borrowed. What is left on the loop frees itself.
  DotConnection(uv_loop_t* loop, TlsClient& tls, Owner& owner, DotCounters& counters,
                Upstream upstream, absl::Duration idle_max);
  // Tells nobody.
  ~DotConnection();
  DotConnection(const DotConnection&) = delete;
  DotConnection& operator=(const DotConnection&) = delete;

  // Connects, unless it is open. False if it cannot.
  bool Open() { return is_open() || Connect(); }
  void CloseIfIdle() {
    if (pending_.empty()) Drop();
  }
  // Sends a query now or as soon as the connection stands. It has an id of this connection's on the
  // way; the reply comes with the one it has here. False: there is no way to.
  bool Send(uint64_t exchange, Octets message);
  // No reply is waited for any more.
  void Cancel(uint64_t exchange);

  bool is_open() const { return link_ != nullptr; }
  bool is_connected() const { return session_ != nullptr && session_->connected(); }
  // Since the last handshake.
  bool has_replied() const { return passed_ > 0; }
  // The server has answered the last query, even if that was canceled.
  bool is_free() const { return is_connected() && passed_ == written_; }
  // Whether a pending query waits for the handshake, or may be waiting for an earlier query.
  bool IsQueued(uint64_t exchange) const;

 private:
  struct Link;
  struct Pending {
    uint64_t exchange = 0;
    uint16_t id = 0;  // As whoever asks knows it.
    std::vector<uint8_t> message;
    uint64_t position = 0;  // Queries written before it.
  };

  bool Connect();
  void OnConnected(int status);
  void OnRead(ssize_t octets, const uv_buf_t* buffer);
  void TakeWire(Octets wire);
  // Hands on the whole messages that have come.
  void TakeMessages();
  void SendPending();
  void SendQuery(Pending& pending);
  // Writes what TLS wants written.
  void Flush();
  // The connection is of no use any more: what is under way begins anew on another, or fails if
  // that has been of no use either.
  void Break(const std::string& why);
  void Drop();
  void FailAll(const std::string& why);
  void BecomeIdle();

  uv_loop_t* loop_;
  TlsClient& tls_;
  Owner& owner_;
  DotCounters& counters_;
  const Upstream upstream_;
  const absl::Duration idle_max_;
  Link* link_ = nullptr;  // Owns itself once it is closing.
  std::unique_ptr<TlsSession> session_;
  std::string plain_;  // What has come and is not yet a whole message.
  uint16_t next_id_ = 0;
  absl::flat_hash_map<uint16_t, Pending> pending_;  // By the id on the way.
  absl::flat_hash_map<uint64_t, uint16_t> ids_;     // Of the pending exchanges.
  int useless_ = 0;                                 // Connections since the last reply.
  uint64_t written_ = 0;                            // Queries since the handshake.
  uint64_t passed_ = 0;                             // Those up to the latest one that was answered.
  LoopTimer timer_;                                 // The handshake's, then for idleness.
};

}  // namespace pharos::dns
