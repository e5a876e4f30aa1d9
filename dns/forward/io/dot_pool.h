// The TLS connections to one recursor. All queries share one (RFC 7766 section 6.2.2), unless the
// recursor serves a connection's queries one at a time, as CoreDNS does.
//
// If queries are held up and no reply overtakes another, one of them is copied to a further
// connection as a trial. If the copy is answered while the original is still queued, the recursor
// is serial, and each query gets a free connection. A query that finds none is still sent on the
// shared one, and copied later. So no query depends on a connection that the recursor may not
// accept.
//
// On its loop's thread.
#pragma once

#include <uv.h>

#include <cstdint>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "absl/container/flat_hash_map.h"
#include "base/threads/loop.h"
#include "base/times.h"
#include "dns/forward/io/dot_connection.h"
#include "dns/forward/io/upstream_socket.h"

namespace pharos::dns {

class DotPool final : private DotConnection::Owner {
 public:
  // All but the upstream is borrowed. `owner` is called as by a socket.
  DotPool(uv_loop_t* loop, TlsClient& tls, UpstreamSocketOwner& owner, DotCounters& counters,
          Upstream upstream);

  // `old` opens no further connections, and keeps only those on which a reply is due.
  void Replace(DotPool& old);
  // False if there is no connection for it.
  bool Send(uint64_t exchange, Octets message);
  // Not from within a call to the owner.
  void Cancel(uint64_t exchange);
  bool idle() const { return queries_.empty(); }

 private:
  struct SentQuery {
    std::vector<uint8_t> message;
    MonotonicTime sent;
    DotConnection* original = nullptr;
    DotConnection* copy = nullptr;
    bool moved = false;  // From a connection that failed.
  };

  void OnReply(DotConnection& from, uint64_t exchange, MutableOctets message,
               bool overtook) override;
  void OnFailure(DotConnection& from, std::span<const uint64_t> exchanges,
                 const std::string& why) override;
  void OnProgress() override { Balance(); }
  MutableOctets ReadBuffer() override { return owner_.ReadBuffer(); }

  // The first one that matches, so that the last ones become idle. Null if there is none.
  template <typename Predicate>
  DotConnection* Find(Predicate matches) const;
  DotConnection& ClosedConnection();
  DotConnection& Choose(MonotonicTime now);
  // False if no other connection can answer the query.
  bool MoveFrom(const DotConnection& failed, uint64_t exchange);
  void Forget(uint64_t exchange);
  // Also removes queries that are no longer queued from both ends of `queued_`.
  bool HasQueued();
  // When the oldest queued query should have been answered. After HasQueued.
  MonotonicTime OldestDue() const;
  // Copies queued queries to further connections, if that may help.
  void Balance();
  // False if no connection is free.
  bool Copy(uint64_t exchange);
  // Opens connections until `wanted` handshakes are in flight, or `limit` connections are open.
  void Grow(size_t wanted, size_t limit, MonotonicTime now);
  void WarnIfBehind(MonotonicTime now);

  uv_loop_t* loop_;
  TlsClient& tls_;
  UpstreamSocketOwner& owner_;
  DotCounters& counters_;
  const Upstream upstream_;
  std::vector<std::unique_ptr<DotConnection>> connections_;  // Closed ones are reused.
  absl::flat_hash_map<uint64_t, SentQuery> queries_;
  std::set<uint64_t> queued_;  // Queries without a copy that may be queued, oldest first.
  absl::Duration fastest_reply_ = absl::InfiniteDuration();
  MonotonicTime serial_until_ = MonotonicTime::InfinitePast();
  MonotonicTime next_trial_ = MonotonicTime::InfinitePast();
  MonotonicTime next_growth_ = MonotonicTime::InfinitePast();
  MonotonicTime next_failure_log_ = MonotonicTime::InfinitePast();
  // Shared with the pools that it replaced.
  std::shared_ptr<MonotonicTime> next_backlog_log_ =
      std::make_shared<MonotonicTime>(MonotonicTime::InfinitePast());
  bool replaced_ = false;
  LoopTimer trial_timer_;
};

}  // namespace pharos::dns
